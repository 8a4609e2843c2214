"""Call a handler in each order of its sets, and read a frozen node's answer."""
