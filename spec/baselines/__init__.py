"""The protocols and mechanisms from earlier work that Algorithms 1–7 are compared with.

    rp16_alg1_static           Simple Routing, without mobility
    rp16_alg2_dynamic_clients  mobile clients, without replay
    rp16_alg3_dynamic_brokers  mobile brokers, without replay
    single_matching            only the first broker matches an event (matching = first-broker)
    timestamp_replay           Phoenix's original replay (replay = since-timestamp)

The `rp16_` modules follow the conventions of `spec/algorithms/`: line tags, and source text that
mutants quote.
"""
