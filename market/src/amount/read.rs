//! Reading what people type: any case, `1G` and `512mb`, `1.5h` and `2 weeks`, `9 CTK/month`. What does not read is answered
//! with the nearest text that does.

use crate::token::Token;

use super::{
    BASE_UNITS_PER_CTK, DECIMALS, SECONDS_PER_MONTH, format_about, format_duration, format_gib, format_mib,
};

/// A text that is not the quantity that was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{input:?} is not {what}: {problem}; write it like {example:?}")]
pub struct ParseError {
    /// The text.
    pub input: String,
    /// What it should be.
    pub what: &'static str,
    /// What is wrong with it.
    pub problem: &'static str,
    /// A text that is right, as near to the input as can be told.
    pub example: String,
}

pub(super) const NO_NUMBER: &str = "it does not start with a number";
pub(super) const NO_UNIT: &str = "the unit is missing";
pub(super) const NO_TIME: &str = "it does not say for how long";
pub(super) const UNKNOWN_UNIT: &str = "the unit is not known";
pub(super) const TOO_LARGE: &str = "it is too large";
pub(super) const TOO_PRECISE: &str = "it has more than 18 decimals";
pub(super) const PART_OF_UNIT: &str = "it is not a whole multiple of the unit that is counted";
pub(super) const AMBIGUOUS: &str = "M may mean minutes or months, so say min or month";
pub(super) const TOO_SMALL: &str = "it is less than one base unit per second";

/// Why a text does not read, and what is next to it, where that is known already.
struct Fault(&'static str, Option<String>);

impl From<&'static str> for Fault {
    fn from(problem: &'static str) -> Self {
        Self(problem, None)
    }
}

/// A kind of quantity.
pub(super) struct Quantity<T> {
    /// With its article, for errors.
    pub(super) what: &'static str,
    /// For texts without a number. CTK stands for the market's token.
    example: &'static str,
    read: fn(&str) -> Result<T, Fault>,
    /// The number with the unit that somebody may have meant who wrote another one, or none.
    meant: fn(number: &str, unit: &str) -> String,
}

/// An amount in base units.
pub(super) const AMOUNT: Quantity<u128> =
    Quantity { what: "an amount", example: "2.5 CTK", read: amount, meant: |number, _| tokens(number) };
/// A rate in base units a second.
pub(super) const RATE: Quantity<u64> = Quantity {
    what: "a price",
    example: "9 CTK/h",
    read: rate,
    meant: |number, unit| {
        let per = unit.split_once('/').map_or("", |(_, per)| per);
        let months = per.trim().to_ascii_lowercase().starts_with("mo") || per.trim().starts_with("mt");
        let units = if months { ["month"; 5] } else { ["s", "min", "h", "d", "week"] };
        let near = units.into_iter().find(|known| same_letter(known, per));
        format!("{}/{}", tokens(number), near.unwrap_or("h"))
    },
};
/// Seconds.
pub(super) const DURATION: Quantity<u32> = Quantity {
    what: "a duration",
    example: "2h",
    read: duration,
    meant: |number, unit| {
        // Nobody means 90 hours, or 2 minutes.
        let usual = if number.parse().is_ok_and(|number: f64| number <= 24.0) { "h" } else { "m" };
        let near = ["s", "m", "h", "d", "w"].into_iter().find(|known| same_letter(known, unit));
        format!("{number}{}", near.unwrap_or(usual))
    },
};
/// MiB.
pub(super) const SIZE: Quantity<u32> = Quantity {
    what: "a size",
    example: "512MiB",
    read: |text| size(text, 1, format_mib),
    meant: |number, unit| {
        let usual = if number.parse().is_ok_and(|number: f64| number < 128.0) { "GiB" } else { "MiB" };
        meant_size(number, unit, usual)
    },
};
/// GiB.
pub(super) const DISK: Quantity<u32> = Quantity {
    what: "a disk size",
    example: "20GiB",
    read: |text| size(text, 1_024, format_gib),
    meant: |number, unit| meant_size(number, unit, "GiB"),
};

pub(super) const SIZE_UP: Quantity<u32> =
    Quantity { read: |text| Ok(size_up(text, 1, format_mib)?.0), ..SIZE };
pub(super) const DISK_UP: Quantity<u32> =
    Quantity { read: |text| Ok(size_up(text, 1_024, format_gib)?.0), ..DISK };
pub(super) const BYTES: Quantity<u128> = Quantity {
    what: SIZE.what,
    example: SIZE.example,
    read: |text| Ok(bytes(text, 1)?.0),
    meant: SIZE.meant,
};

impl<T> Quantity<T> {
    pub(super) fn parse(&self, input: &str) -> Result<T, ParseError> {
        (self.read)(input.trim()).map_err(|Fault(problem, nearest)| ParseError {
            input: input.to_owned(),
            what: self.what,
            problem,
            example: nearest.or_else(|| self.nearest(input)).unwrap_or_else(|| self.example()),
        })
    }

    /// In the market's own token.
    pub(super) fn example(&self) -> String {
        self.example.replace("CTK", &Token::adopted().symbol)
    }

    /// The nearest text that reads, by the first number in the input.
    fn nearest(&self, input: &str) -> Option<String> {
        let begin = input.find(|c: char| c.is_ascii_digit())?;
        let rest = input.get(begin..)?;
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.' && c != ',').unwrap_or(rest.len());
        let (number, unit) = rest.split_at(end);
        let number = number.trim_end_matches(['.', ',']);
        // `1,000` is a thousand, `1,5` one and a half.
        let number = match number.rsplit_once(',') {
            Some((whole, part)) if part.len() != 3 => format!("{}.{part}", whole.replace(',', "")),
            _ => number.replace(',', ""),
        };
        Some((self.meant)(&number, unit.trim())).filter(|text| (self.read)(text).is_ok())
    }
}

fn tokens(number: &str) -> String {
    format!("{number} {}", Token::adopted())
}

fn same_letter(known: &str, typed: &str) -> bool {
    let first = |text: &str| text.chars().next().map(|c| c.to_ascii_lowercase());
    first(typed).is_some() && first(known) == first(typed)
}

fn meant_size(number: &str, unit: &str, usual: &str) -> String {
    let near = ["KiB", "MiB", "GiB", "TiB"].into_iter().find(|known| same_letter(known, unit));
    format!("{number}{}", near.unwrap_or(usual))
}

fn amount(text: &str) -> Result<u128, Fault> {
    let (number, unit) = split(text)?;
    match unit {
        "" => Err(NO_UNIT.into()),
        unit if unit.eq_ignore_ascii_case(&Token::adopted().symbol) => Ok(parse_tokens(number)?),
        _ => Err(UNKNOWN_UNIT.into()),
    }
}

fn rate(text: &str) -> Result<u64, Fault> {
    let (number, unit) = split(text)?;
    let (symbol, per) = unit.split_once('/').ok_or(if unit.is_empty() { NO_UNIT } else { NO_TIME })?;
    let symbol = symbol.trim_end();
    if per.trim() == "M" {
        return Err(Fault(AMBIGUOUS, Some(format!("{}/month", tokens(number)))));
    }
    let seconds = seconds_of(per.trim()).filter(|_| {
        // `9/h` is in the market's token as well.
        symbol.is_empty() || symbol.eq_ignore_ascii_case(&Token::adopted().symbol)
    });
    let base_units = parse_tokens(number)?;
    let rate = base_units.checked_div(seconds.ok_or(UNKNOWN_UNIT)?).unwrap_or_default();
    match u64::try_from(rate) {
        Ok(0) => Err(TOO_SMALL.into()),
        Ok(rate) => Ok(rate),
        Err(_) => Err(Fault(TOO_LARGE, Some(format!("{}/s", format_about(u64::MAX.into()))))),
    }
}

/// How long a unit of time is.
fn seconds_of(unit: &str) -> Option<u128> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "s" | "sec" | "secs" | "second" | "seconds" => 1,
        "m" | "min" | "mins" | "minute" | "minutes" => 60,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600,
        "d" | "day" | "days" => 86_400,
        "w" | "wk" | "week" | "weeks" => 604_800,
        "mo" | "month" | "months" => SECONDS_PER_MONTH,
        _ => return None,
    })
}

fn duration(text: &str) -> Result<u32, Fault> {
    let (mut rest, mut total) = (text, 0_u32);
    loop {
        let (number, tail) = split(rest)?;
        let letters = tail.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        if unit.is_empty() {
            return Err(if tail.is_empty() { NO_UNIT } else { UNKNOWN_UNIT }.into());
        }
        let (seconds, is_whole) = scaled(number, seconds_of(unit).ok_or(UNKNOWN_UNIT)?, 1)?;
        let sum = u32::try_from(seconds).ok().and_then(|seconds| total.checked_add(seconds));
        total = sum.ok_or_else(|| Fault(TOO_LARGE, Some(format_duration(u32::MAX.into()))))?;
        if !is_whole {
            return Err(Fault(PART_OF_UNIT, Some(format_duration(total.into()))));
        }
        rest = tail.trim_start();
        if rest.is_empty() {
            return Ok(total);
        }
    }
}

/// In counts of so many MiB. `GB` and `G` are as large as `GiB`: nobody means less memory by them.
fn size(text: &str, mib_per_count: u128, write: fn(u32) -> String) -> Result<u32, Fault> {
    let (count, is_whole) = size_up(text, mib_per_count, write)?;
    if is_whole { Ok(count) } else { Err(Fault(PART_OF_UNIT, Some(write(count)))) }
}

/// The same rounded up, and whether it was whole.
fn size_up(text: &str, mib_per_count: u128, write: fn(u32) -> String) -> Result<(u32, bool), Fault> {
    let (count, is_whole) = bytes(text, mib_per_count.saturating_mul(1 << 20))?;
    Ok((u32::try_from(count).map_err(|_| Fault(TOO_LARGE, Some(write(u32::MAX))))?, is_whole))
}

/// A size in counts of so many bytes, rounded up, and whether it was whole. All prefixes are binary.
fn bytes(text: &str, per_count: u128) -> Result<(u128, bool), Fault> {
    let (number, unit) = split(text)?;
    let bytes: u128 = match unit.to_ascii_lowercase().as_str() {
        "" => return Err(NO_UNIT.into()),
        "b" | "byte" | "bytes" => 1,
        "k" | "kb" | "ki" | "kib" => 1 << 10,
        "m" | "mb" | "mi" | "mib" => 1 << 20,
        "g" | "gb" | "gi" | "gib" => 1 << 30,
        "t" | "tb" | "ti" | "tib" => 1 << 40,
        _ => return Err(UNKNOWN_UNIT.into()),
    };
    // Both are powers of two: the smaller one cancels, so that large sizes do not overflow.
    let part = |one: u128| one.checked_div(bytes.min(per_count)).unwrap_or(1);
    Ok(scaled(number, part(bytes), part(per_count))?)
}

/// Splits a number and its unit, with or without a space between.
fn split(text: &str) -> Result<(&str, &str), Fault> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    if !number.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(NO_NUMBER.into());
    }
    Ok((number, unit.trim_start()))
}

/// The number × `by` ÷ `parts`, rounded up, and whether nothing was rounded.
fn scaled(number: &str, by: u128, parts: u128) -> Result<(u128, bool), &'static str> {
    let tokens = parse_tokens(number)?;
    let parts = parts.saturating_mul(BASE_UNITS_PER_CTK);
    let all = tokens.checked_mul(by).ok_or(TOO_LARGE)?;
    Ok((all.div_ceil(parts), all.is_multiple_of(parts)))
}

/// A decimal number × 10^18.
fn parse_tokens(number: &str) -> Result<u128, &'static str> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    if fraction.is_empty() || fraction.contains('.') {
        return Err(NO_NUMBER);
    }
    if fraction.len() > DECIMALS {
        return Err(TOO_PRECISE);
    }
    let whole = whole.parse::<u128>().map_err(|_| TOO_LARGE)?;
    let fraction = format!("{fraction:0<DECIMALS$}").parse::<u128>().map_err(|_| NO_NUMBER)?;
    whole.checked_mul(BASE_UNITS_PER_CTK).and_then(|whole| whole.checked_add(fraction)).ok_or(TOO_LARGE)
}
