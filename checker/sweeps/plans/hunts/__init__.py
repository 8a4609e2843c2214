"""Plan and run hunts and measurements of delivery, with one job for each seed."""
