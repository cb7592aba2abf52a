//! The report as tables: `reports/reach.md`, which docs/reference/performance.md condenses.

use std::fmt::Write as _;

use super::{Asked, ROUTERS, Router, Row};

impl Router {
    fn name(self) -> &'static str {
        match self {
            Self::FullCone => "full cone",
            Self::AddressRestricted => "address-restricted",
            Self::PortRestricted => "port-restricted",
            Self::Symmetric => "symmetric",
            Self::TwoLayers => "two port-restricted ones, one behind the other",
            Self::Forgetful => "port-restricted, forgets after 30 s",
            Self::OnlyV6 => "none, with IPv6 alone",
        }
    }
}

/// Milliseconds as seconds with one decimal.
fn seconds(ms: u128) -> String {
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}

fn cell(asked: &Asked) -> String {
    let first = seconds(asked.first_byte_ms);
    let mut text = match asked.direct_after_ms {
        Some(ms) => format!("{first}, direct after {}", seconds(ms)),
        None => format!("{first}, stays on the relay"),
    };
    if let Some(ms) = asked.after_silence_ms {
        // Writing to a string does not fail.
        let _ = write!(text, "; after 40 s of silence {}", seconds(ms));
    }
    text
}

/// All pairs of the four kinds in one table, the others in a second one.
pub(super) fn markdown(rows: &[Row]) -> String {
    let mut text = "| buyer behind ↓, provider behind → |".to_owned();
    text.extend(ROUTERS.iter().map(|router| format!(" {} |", router.name())));
    text += "\n| --- |";
    text += &" --- |".repeat(ROUTERS.len());
    for buyer in ROUTERS {
        text += &format!("\n| {} |", buyer.name());
        for provider in ROUTERS {
            let row = rows.iter().find(|row| (row.buyer, row.provider) == (buyer, provider));
            text += &format!(" {} |", row.map(|row| cell(&row.asked)).unwrap_or_default());
        }
    }
    text += "\n\n| buyer behind | provider behind | how it goes |\n| --- | --- | --- |\n";
    for Row { buyer, provider, asked } in rows.iter().skip(ROUTERS.len() * ROUTERS.len()) {
        text += &format!("| {} | {} | {} |\n", buyer.name(), provider.name(), cell(asked));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_in_seconds() {
        let asked = |direct_after_ms| Asked {
            first_byte_ms: 940,
            was_relayed: true,
            direct_after_ms,
            after_silence_ms: None,
        };
        assert_eq!(cell(&asked(Some(13_749))), "0.9 s, direct after 13.7 s");
        assert_eq!(cell(&asked(None)), "0.9 s, stays on the relay");
    }
}
