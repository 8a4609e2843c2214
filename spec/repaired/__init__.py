"""The repaired protocol mft-pubsub-r, cited as MFTR.

It maintains routes by path reversal, as in the arrow protocol: for each subscriber, exactly one end
of every link points over it, or one reversal is in flight.

    mftr_alg1_turns    next hops and their reversal
    mftr_alg2_events   events with explicit targets
    mftr_alg3_filters  filter sets, versioned by the subscriber's sequence number
    mftr_alg4_links    the handshake over a new link
    state, arrow       the state of a broker, and that invariant
    frames, custody    optional layers against silent loss, and against crashes

The `mftr_` modules follow the conventions of `spec/algorithms/`: line tags, and source text that
mutants quote.
"""
