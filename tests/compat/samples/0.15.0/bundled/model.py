from roamcheck import pubsub

a = pubsub.bundled("mft-pubsub", kinds="migrate", moves=1, events=1, topics="a")
b = pubsub.bundled("phoenix", kinds="reconnect", brokers=2, moves=1, events=1, topics="a")
