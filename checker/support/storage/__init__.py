"""Files and folders that outlive a process: atomic writes, format markers and resumption."""
