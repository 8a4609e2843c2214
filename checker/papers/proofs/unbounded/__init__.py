"""A proof of `mft-pubsub-r` for any number of brokers and unbounded channels.

`protocol` is an abstract version of the protocol, about one subscriber and one event, and
`invariant` says what holds of it. Both are plain Python over a `state.State`, and have two
interpretations. On dictionaries they run as they are, which lets the real handlers be compared with
them. On the tables of `terms` they yield formulas, from which `obligations` builds an induction for
Z3. So what is compared with the handlers is the very code that is proved.
"""
