"""Our repair of the papers' publish/subscribe protocol, named mft-pubsub-r and cited as MFTR.

When a subscriber moves, messages reverse the next hops along the path to its old broker, as in the
arrow protocol. This keeps an invariant for each subscriber and link: either exactly one end routes
to the subscriber over the link, or one reversal message is in flight on it.

    mftr_alg1_turns    next hops and their reversal
    mftr_alg2_events   events that list their recipients
    mftr_alg3_filters  filter sets, versioned by the subscriber's sequence number
    mftr_alg4_links    the handshake over a new link
    state, arrow       the state of a broker, and the invariant above
    frames, custody    optional layers against silent loss, and against crashes

As in `spec/algorithms/`, tools parse the line tags of the `mftr_` modules and quote their code.
"""
