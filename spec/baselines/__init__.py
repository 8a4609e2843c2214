"""The protocols and mechanisms from earlier work that Algorithms 1–7 are compared with.

    rp16_alg1_static           publish/subscribe routing without mobility (RP16, a 2016 paper)
    rp16_alg2_dynamic_clients  mobile clients, without replay of missed events
    rp16_alg3_dynamic_brokers  mobile brokers, without replay
    single_matching            only the first broker tests an event against the filters
    timestamp_replay           replay of all events after a subscriber's last timestamp

As in `spec/algorithms/`, tools parse the line tags of the `rp16_` modules and quote their code.
"""
