"""The limits in the code of nodes, such as the size of a window, and how near states come."""
