"""Present the traces and violations of the papers' protocols, in the notation of those papers."""
