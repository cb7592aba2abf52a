"""Amounts of the market's token."""

from decimal import Decimal
from fractions import Fraction

Amount = int | float | str | Decimal


def base_units(amount: Amount, name: str) -> int:
    """Converts whole tokens, such as 1.5, exactly. `name` is the argument's, for the error."""
    try:
        units = int(Fraction(str(amount)) * 10**18)
    except ValueError:
        units = 0
    if units <= 0:
        raise ValueError(f"{name} is {amount!r}: pass a positive number of tokens, such as 1.5")
    return units
