"""Upgrade clusters of a released version to this one, under load.

    python -m tests.cluster.upgrade_drill                           one cluster
    python -m tests.cluster.upgrade_drill --rounds 10 --seed 7      ten, each in another order
    UPGRADE_FROM=045f52c4 python -m tests.cluster.upgrade_drill     from that release, not from the last
    UPGRADE_CHAT=1 python -m tests.cluster.upgrade_drill            also with a chat, and the recall model on

See `upgrade` for the steps, and `drill` for how the clients' writes are checked.
"""

import argparse
import random
import sys
from collections.abc import Sequence

from tests.cluster import drill


def main(arguments: Sequence[str]) -> int:
    """Upgrade clusters one after another; the exit code is 1 if a guarantee was violated. Other arguments go to `drill`."""
    parser = argparse.ArgumentParser(prog="upgrade_drill", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=1, help="clusters to upgrade")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    options, others = parser.parse_known_args(arguments)
    seeds = range(options.seed, options.seed + options.rounds)
    return max(drill.main(["--only", "upgrade", "--rounds", "1", "--seed", str(seed), *others]) for seed in seeds)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
