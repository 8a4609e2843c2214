"""What running nodes share with the checker."""
