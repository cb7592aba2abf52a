"""What to rent, and the bid for it at today's prices."""

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from ._amounts import Amount, base_units
from ._connection import Connection
from ._exceptions import SubletError

# As for `sublet rent`: a bid covers the three cheapest providers, up to three times the median price.
PROVIDERS_COVERED = 3
MAX_TIMES_MEDIAN = 3
BOND_SECONDS = 600
BID_SECONDS = 300


@dataclass(frozen=True)
class Spec:
    """The smallest machine that will do, and the terms of its lease."""

    image: str = "debian-12"
    cpus: int = 1
    memory_mib: int = 512
    disk_gib: int = 2
    gpus: int = 0
    duration: int = 600
    """Seconds that are paid in advance. A close refunds the rest."""
    max_rate: Amount | None = None
    """Tokens per hour."""
    traits: Sequence[str] = ()
    """What the offer must state, such as `net=internet`."""
    providers: Sequence[str] | None = None
    """The only accounts that may provide the machine, on hosts of their own."""

    def __post_init__(self) -> None:
        if isinstance(self.traits, str) or isinstance(self.providers, str):
            raise TypeError("traits and providers are lists: put the string in brackets")
        if self.max_rate is not None:
            base_units(self.max_rate, "max_rate")


def bid_for(connection: Connection, spec: Spec) -> dict[str, Any]:
    """Returns a body for `POST /v1/bids` that lets the node log in."""
    prices = _lowest_prices(connection, spec)
    if not prices:
        raise SubletError(f"no free offer fits {spec}: see `sublet offer list`", "refused")
    ranked = sorted(prices.values())
    usual = min(ranked[:PROVIDERS_COVERED][-1], MAX_TIMES_MEDIAN * ranked[(len(ranked) - 1) // 2])
    rate = usual if spec.max_rate is None else base_units(spec.max_rate, "max_rate") // 3600
    affordable = [provider for provider, price in prices.items() if price <= rate]
    if not affordable:
        hourly = ranked[0] * 3600 / 10**18
        raise SubletError(f"the cheapest offer that fits asks {hourly:g} per hour: raise max_rate", "refused")
    key = connection.call("GET", "/v1/status").get("ssh_public_key")
    return {
        "image": spec.image,
        "unit": _unit(spec),
        "units": 1,
        "traits": sorted(_traits(spec)),
        "max_rate": str(rate),
        # A generous max_rate must not raise the bond, which would shut out offers at the usual price.
        "min_bond": str(min(rate, usual) * BOND_SECONDS),
        "min_points": 0,
        "duration": spec.duration,
        "valid_for": BID_SECONDS,
        "ssh_authorized_keys": [key] if key else [],
        # A bid names one provider at most. Chance spreads concurrent bids over the allowed ones.
        "provider": None if spec.providers is None else random.choice(affordable),
        "no_sublet": spec.providers is not None,
    }


def _unit(spec: Spec) -> dict[str, int]:
    return {"vcpus": spec.cpus, "memory_mib": spec.memory_mib, "disk_gib": spec.disk_gib, "gpus": spec.gpus}


def _traits(spec: Spec) -> set[str]:
    is_url = spec.image.startswith(("https://", "http://"))
    return {*spec.traits, "images=any" if is_url else f"image={spec.image.partition('@')[0]}"}


def _lowest_prices(connection: Connection, spec: Spec) -> dict[str, int]:
    prices: dict[str, int] = {}
    # The node lists the cheapest first.
    for offer in connection.call("GET", "/v1/offers"):
        if _fits(offer, spec):
            prices.setdefault(offer["provider"], int(offer["price_per_second"]))
    return prices


def _fits(offer: dict[str, Any], spec: Spec) -> bool:
    is_allowed = spec.providers is None or (
        offer["provider"] in map(str.lower, spec.providers) and "sublet=yes" not in offer["traits"]
    )
    return (
        is_allowed
        and not offer["mine"]
        and offer["min_duration"] <= spec.duration <= offer["max_duration"]
        and _traits(spec) <= set(offer["traits"])
        and all(offer["unit"].get(part, 0) >= minimum for part, minimum in _unit(spec).items())
    )
