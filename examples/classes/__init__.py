"""Examples whose nodes subclass `roamcheck.Node`. The parent folder has frozen versions."""
