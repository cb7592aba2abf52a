//! Reading what people type: any case, `1G` and `512mb`, `1.5h` and `2 weeks`, `9 CTK/month`. A text that does not read is
//! answered with another spelling only where all of it is understood, so advice never changes a value.

use crate::token::Token;

use super::{
    BASE_UNITS_PER_CTK, DECIMALS, SECONDS_PER_MONTH, format_about, format_duration, format_gib, format_mib,
    plain,
    problem::{
        AMBIGUOUS, COMMA, DOLLARS, NEGATIVE, NO_NUMBER, NO_TIME, NO_UNIT, NOT_TOKENS, PART_OF_UNIT,
        ParseError, SPELLING, TOO_LARGE, TOO_PRECISE, TOO_SMALL, UNKNOWN_SIZE, UNKNOWN_TIME,
    },
};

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
    /// For a number and all that follows it: the unit as it is spelled here, or the usual one where there is none.
    respell: fn(number: &str, unit: &str) -> Option<String>,
}

/// An amount in base units.
pub(super) const AMOUNT: Quantity<u128> = Quantity {
    what: "an amount",
    example: "2.5 CTK",
    read: amount,
    respell: |number, unit| unit.is_empty().then(|| tokens(number)),
};
/// A rate in base units a second.
pub(super) const RATE: Quantity<u64> =
    Quantity { what: "a price", example: "9 CTK/h", read: rate, respell: respell_rate };
/// Seconds.
pub(super) const DURATION: Quantity<u32> =
    Quantity { what: "a duration", example: "2h", read: duration, respell: respell_duration };
/// MiB.
pub(super) const SIZE: Quantity<u32> = Quantity {
    what: "a size",
    example: "512MiB",
    read: |text| size(text, 1, format_mib),
    respell: |number, unit| {
        let usual = if is_at_most(number, 127.0) { "GiB" } else { "MiB" };
        respell_size(number, unit, usual)
    },
};
/// GiB.
pub(super) const DISK: Quantity<u32> = Quantity {
    what: "a disk size",
    example: "20GiB",
    read: |text| size(text, 1_024, format_gib),
    respell: |number, unit| respell_size(number, unit, "GiB"),
};

pub(super) const SIZE_UP: Quantity<u32> =
    Quantity { read: |text| Ok(size_up(text, 1, format_mib)?.0), ..SIZE };
pub(super) const DISK_UP: Quantity<u32> =
    Quantity { read: |text| Ok(size_up(text, 1_024, format_gib)?.0), ..DISK };
pub(super) const BYTES: Quantity<u128> = Quantity {
    what: SIZE.what,
    example: SIZE.example,
    read: |text| Ok(bytes(text, 1)?.0),
    respell: SIZE.respell,
};

impl<T> Quantity<T> {
    pub(super) fn parse(&self, input: &str) -> Result<T, ParseError> {
        (self.read)(input.trim()).map_err(|Fault(problem, _)| {
            let Fault(problem, example) = self.diagnose(input.trim(), problem);
            let example = example.unwrap_or_else(|| self.example());
            ParseError { input: input.to_owned(), what: self.what, problem, example }
        })
    }

    /// In the market's own token.
    pub(super) fn example(&self) -> String {
        self.example.replace("CTK", &Token::adopted().symbol)
    }

    /// For a text with this problem: its right spelling, or what would be wrong with that too.
    fn diagnose(&self, text: &str, problem: &'static str) -> Fault {
        let text = match with_plain_number(text.strip_prefix('+').unwrap_or(text)) {
            Ok(text) => text,
            Err(fault) => return fault,
        };
        let respelled = split(&text).ok().and_then(|(number, unit)| (self.respell)(number, unit));
        let text = respelled.unwrap_or(text);
        match (self.read)(&text) {
            Ok(_) if matches!(problem, NO_UNIT | NO_TIME) => Fault(problem, Some(text)),
            Ok(_) => Fault(SPELLING, Some(text)),
            Err(fault) => fault,
        }
    }
}

/// The text with a point for a decimal comma in its first number, and without a point that ends that number.
fn with_plain_number(text: &str) -> Result<String, Fault> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.' && c != ',').unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    let Some((whole, part)) = number.split_once(',') else {
        return Ok(format!("{}{rest}", number.strip_suffix('.').unwrap_or(number)));
    };
    let may_be_thousands = part.len() == 3 && (1..=3).contains(&whole.len()) && !whole.starts_with('0');
    if may_be_thousands || part.is_empty() || part.contains(',') || number.contains('.') {
        return Err(COMMA.into());
    }
    Ok(format!("{whole}.{part}{rest}"))
}

fn tokens(number: &str) -> String {
    format!("{number} {}", Token::adopted())
}

fn is_at_most(number: &str, maximum: f64) -> bool {
    number.parse().is_ok_and(|number: f64| number <= maximum)
}

fn respell_rate(number: &str, unit: &str) -> Option<String> {
    let text = format!("{number} {unit}");
    let (amount, per) = text.split_once(" per ").unwrap_or((text.as_str(), "h"));
    money(amount).ok().map(|_| format!("{}/{per}", tokens(number)))
}

fn respell_duration(number: &str, unit: &str) -> Option<String> {
    // A year is no unit, because it has 365 or 366 days. The advice shows which is meant.
    if ["y", "yr", "yrs", "year", "years"].contains(&unit.to_ascii_lowercase().as_str()) {
        return Some(format!("{}d", plain(parse_tokens(number).ok()?.checked_mul(365)?)));
    }
    // Nobody means 90 hours, 2 minutes, or 3600 minutes.
    let added = match unit {
        "" if is_at_most(number, 24.0) => "h",
        "" if is_at_most(number, 299.0) => "m",
        "" => "s",
        _ if unit.strip_prefix('h')?.trim_start().parse::<u8>().is_ok() => "m",
        _ => return None,
    };
    Some(format!("{number}{unit}{added}"))
}

fn respell_size(number: &str, unit: &str, usual: &str) -> Option<String> {
    let name = unit.to_ascii_lowercase();
    let known = match name.strip_suffix('s').unwrap_or(&name) {
        _ if unit.is_empty() => usual,
        "kilobyte" | "kibibyte" => "KiB",
        "meg" | "megabyte" | "mebibyte" => "MiB",
        "gig" | "gigabyte" | "gibibyte" => "GiB",
        "terabyte" | "tebibyte" => "TiB",
        _ => return None,
    };
    Some(format!("{number}{known}"))
}

/// The number in an amount of the market's token, and whether the token's symbol follows it.
fn money(text: &str) -> Result<(&str, bool), Fault> {
    let currency = text.trim_matches(|c: char| c.is_ascii_digit() || " .,".contains(c)).to_ascii_lowercase();
    match split(text.trim_end()) {
        Ok((number, "")) => Ok((number, false)),
        Ok((number, unit)) if unit.eq_ignore_ascii_case(&Token::adopted().symbol) => Ok((number, true)),
        _ if ["$", "us$", "usd", "dollar", "dollars"].contains(&currency.as_str()) => Err(DOLLARS.into()),
        Err(fault) if text.starts_with('-') || !text.contains(|c: char| c.is_ascii_digit()) => Err(fault),
        _ => Err(NOT_TOKENS.into()),
    }
}

fn amount(text: &str) -> Result<u128, Fault> {
    match money(text)? {
        (number, true) => Ok(parse_tokens(number)?),
        (_, false) => Err(NO_UNIT.into()),
    }
}

fn rate(text: &str) -> Result<u64, Fault> {
    let Some((amount, per)) = text.split_once('/') else {
        let (_, has_symbol) = money(text)?;
        return Err(if has_symbol { NO_TIME } else { NO_UNIT }.into());
    };
    // `9/h` is in the market's token as well.
    let (number, _) = money(amount)?;
    if per.trim().eq_ignore_ascii_case("m") {
        return Err(AMBIGUOUS.into());
    }
    let seconds = seconds_of(per.trim()).ok_or(UNKNOWN_TIME)?;
    match u64::try_from(parse_tokens(number)?.checked_div(seconds).unwrap_or_default()) {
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
    let mut rest = text;
    let mut total = 0_u32;
    let mut is_rounded = false;
    let mut previous_unit = None;
    loop {
        let (number, tail) = split(rest)?;
        if tail.is_empty() && previous_unit.is_none() {
            return Err(NO_UNIT.into());
        }
        let letters = tail.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        // Months do not follow hours, so `1H30M` is clear.
        if unit == "M" && previous_unit != seconds_of("h") {
            return Err(AMBIGUOUS.into());
        }
        let unit = seconds_of(unit).ok_or(UNKNOWN_TIME)?;
        let (seconds, is_whole) = scaled(number, unit, 1)?;
        let sum = u32::try_from(seconds).ok().and_then(|seconds| total.checked_add(seconds));
        total = sum.ok_or_else(|| Fault(TOO_LARGE, Some(format_duration(u32::MAX.into()))))?;
        is_rounded |= !is_whole;
        previous_unit = Some(unit);
        rest = tail.trim_start();
        if rest.is_empty() {
            break;
        }
    }
    if is_rounded { Err(Fault(PART_OF_UNIT, Some(format_duration(total.into())))) } else { Ok(total) }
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
        _ => return Err(UNKNOWN_SIZE.into()),
    };
    // Both are powers of two: the smaller one cancels, so that large sizes do not overflow.
    let part = |one: u128| one.checked_div(bytes.min(per_count)).unwrap_or(1);
    Ok(scaled(number, part(bytes), part(per_count))?)
}

/// Splits a number and its unit, with or without a space between.
fn split(text: &str) -> Result<(&str, &str), Fault> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    if !number.strip_prefix('.').unwrap_or(number).starts_with(|c: char| c.is_ascii_digit()) {
        return Err(if text.starts_with('-') { NEGATIVE } else { NO_NUMBER }.into());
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
    let whole = format!("0{whole}").parse::<u128>().map_err(|_| TOO_LARGE)?;
    let fraction = format!("{fraction:0<DECIMALS$}").parse::<u128>().map_err(|_| NO_NUMBER)?;
    whole.checked_mul(BASE_UNITS_PER_CTK).and_then(|whole| whole.checked_add(fraction)).ok_or(TOO_LARGE)
}
