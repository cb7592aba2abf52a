//! Further ways to pay: through relayers ([`gasless`]), with vouchers ([`sponsors`]), and in advance ([`reserved`]).

pub mod gasless;
pub mod reserved;
pub mod sponsors;
