"""What the audit, the diagnosis and a verdict's heading need to know about programs."""
