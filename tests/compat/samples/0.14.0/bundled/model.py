from roamcheck import pubsub

a = pubsub.bundled("mft-pubsub", brokers=2, moves=1, events=1, topics="a")
