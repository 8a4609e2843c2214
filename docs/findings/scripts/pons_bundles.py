"""pons-dtn 0.2.1, in its own simulator: a contact hands over only every second bundle, and a bundle
whose transfer is cut is lost. At 5 s, node 0 creates bundles for node 1."""

import contextlib
import io
import logging

import pons

logging.disable()

NEAR, FAR = 10, 900  # metres; the range is 50
LARGE = 500_000_000  # bytes, which are still under way at 6 s


def run(title, distances, count, size):
    radio = pons.NetworkSettings("radio", range=50)
    nodes = pons.generate_nodes(2, net=[radio], router=pons.EpidemicRouter())
    moves = [(time, 0, 0, 0, 0) for time in (0.0, 1.0, 299.0)]
    moves += [(float(time), 1, x, 0, 0) for time, x in distances.items()]
    quiet = {"movement_logger": False, "peers_logger": False}
    sim = pons.NetSim(300, nodes, world_size=(1000, 1000), movements=sorted(moves), config=quiet)
    source = sim.nodes[0].router

    def create():
        yield sim.env.timeout(5)
        for number in range(count):
            sim.routing_stats["created"] += 1
            source.add(pons.Message(f"m{number}", src=0, dst=1, size=size, created=5))

    with contextlib.redirect_stdout(io.StringIO()):
        sim.setup()
        sim.env.process(create())
        sim.run()
    delivered = sim.routing_stats["delivered"]
    print(f"{title}: created/delivered/stored {count}/{delivered}/{len(source.store)}")


run("always in range", {0: NEAR}, count=8, size=10)
run("in range from 10 s", {0: FAR, 10: NEAR}, count=8, size=10)
run("a long transfer", {0: NEAR}, count=1, size=LARGE)
run("out of range from 6 to 100 s", {0: NEAR, 6: FAR, 100: NEAR}, count=1, size=LARGE)
