//! Tests of the texts that people write.

use proptest::{prelude::*, sample::select, test_runner::RngSeed};
use serde::{Deserialize, Serialize};

use super::problem::{
    AMBIGUOUS, COMMA, DOLLARS, NEGATIVE, NO_NUMBER, NO_TIME, NO_UNIT, NOT_TOKENS, PART_OF_UNIT, SPELLING,
    TOO_LARGE, TOO_PRECISE, TOO_SMALL, UNKNOWN_SIZE, UNKNOWN_TIME,
};
use super::*;

#[test]
fn amounts_are_exact() {
    for (text, base_units) in [
        ("2.5 CTK", 2_500_000_000_000_000_000),
        ("2.5CTK", 2_500_000_000_000_000_000),
        (" 0.000000000000000001 CTK ", 1),
        ("0 CTK", 0),
        (".05 CTK", 50_000_000_000_000_000),
        ("1000000 CTK", 1_000_000 * BASE_UNITS_PER_CTK),
    ] {
        assert_eq!(parse_amount(text), Ok(base_units), "{text}");
    }
    assert_eq!(format_amount(2_500_000_000_000_000_000), "2.5 CTK");
    assert_eq!(format_amount(1), "0.000000000000000001 CTK");
    assert_eq!(format_amount(0), "0 CTK");
}

#[test]
fn every_amount_reads_back() {
    for base_units in [0, 1, 999, BASE_UNITS_PER_CTK - 1, BASE_UNITS_PER_CTK, u128::MAX / 2, u128::MAX] {
        assert_eq!(parse_amount(&format_amount(base_units)), Ok(base_units));
    }
}

/// What people type, and what it is: the exact text that the table of the manual shows.
#[test]
fn people_write_values_in_many_ways() {
    let rate = 2_500_000_000_000_000;
    for text in ["0.0025 CTK/s", "9 CTK/h", "9 ctk/hour", "9/h", "0.15 CTK/min", "216 CTK/d", "1512 CTK/week"]
    {
        assert_eq!(parse_rate(text), Ok(rate), "{text}");
    }
    assert_eq!(parse_rate("6480 CTK/month"), Ok(rate));
    assert_eq!(parse_rate(".0025/s"), Ok(rate));
    assert_eq!(parse_rate("1 CTK/h"), Ok(277_777_777_777_777));
    assert_eq!(parse_amount("2.5ctk"), parse_amount("2.5 CTK"));
    for (text, seconds) in [
        ("90s", 90),
        ("1.5h", 5_400),
        ("1h30m", 5_400),
        ("1H 30 min", 5_400),
        ("1H30M", 5_400),
        (".5h", 1_800),
        ("2 hours", 7_200),
        (" 1d 2h ", 93_600),
        ("2w", 1_209_600),
        ("1 month", 2_592_000),
    ] {
        assert_eq!(parse_duration(text), Ok(seconds), "{text}");
    }
    for text in ["512MiB", "512M", "512mb", "512 MB", "0.5GiB", "0.5g", "512Mi", "524288 kB", "536870912 B"] {
        assert_eq!(parse_mib(text), Ok(512), "{text}");
    }
    for text in ["2048MiB", "2G", "2gb"] {
        assert_eq!(parse_gib(text), Ok(2), "{text}");
    }
    assert_eq!(parse_gib("1TiB"), Ok(1_024));
}

/// Each text, what is wrong with it, and the text that the message shows, if any.
fn check<T: std::fmt::Debug>(parse: fn(&str) -> Result<T, ParseError>, rows: &[(&str, &str, &str)]) {
    for (text, problem, shown) in rows {
        let error = parse(text).unwrap_err();
        let said = error.to_string();
        assert_eq!((error.problem, said.split('"').nth(3).unwrap_or_default()), (*problem, *shown), "{said}");
        assert!(parse(&error.example).is_ok(), "{said}");
    }
}

#[test]
fn an_error_of_an_amount_or_a_price_offers_no_other_value_in_its_place() {
    let many = "9".repeat(60);
    check(
        parse_amount,
        &[
            ("", NO_NUMBER, "2.5 CTK"),
            ("-1 CTK", NEGATIVE, ""),
            ("1. CTK", SPELLING, "1 CTK"),
            ("1.2.3 CTK", NO_NUMBER, "2.5 CTK"),
            ("5", NO_UNIT, "5 CTK"),
            ("2.5 ETH", NOT_TOKENS, ""),
            ("5k", NOT_TOKENS, ""),
            ("1e3 CTK", NOT_TOKENS, ""),
            ("1 000 CTK", NOT_TOKENS, ""),
            ("$2.5", DOLLARS, ""),
            ("1,5 CTK", SPELLING, "1.5 CTK"),
            ("0,050", SPELLING, "0.050 CTK"),
            ("1,000 CTK", COMMA, ""),
            ("1.000,5 CTK", COMMA, ""),
            ("0.0000000000000000001 CTK", TOO_PRECISE, ""),
            (&format!("{many} CTK"), TOO_LARGE, "2.5 CTK"),
        ],
    );
    check(
        parse_rate,
        &[
            ("cheap", NO_NUMBER, "9 CTK/h"),
            ("4", NO_UNIT, "4 CTK/h"),
            ("1 CTK", NO_TIME, "1 CTK/h"),
            ("1 per day", SPELLING, "1 CTK/day"),
            ("9 CTK/year", UNKNOWN_TIME, ""),
            ("1/2h", UNKNOWN_TIME, ""),
            ("300 CTK/M", AMBIGUOUS, ""),
            ("5/m", AMBIGUOUS, ""),
            ("0.05USD/h", DOLLARS, ""),
            ("$9/h", DOLLARS, ""),
            ("€9/h", NOT_TOKENS, ""),
            ("0 CTK/s", TOO_SMALL, ""),
            ("19 CTK/s", TOO_LARGE, "18.4467 CTK/s"),
        ],
    );
    let said = parse_rate("$0.05/h").unwrap_err().to_string();
    assert!(said.ends_with("is not a price: it is in dollars, which are not taken here; convert it to CTK"));
}

#[test]
fn an_error_of_a_time_or_a_size_offers_no_other_value_in_its_place() {
    check(
        parse_duration,
        &[
            ("h", NO_NUMBER, "2h"),
            ("-5s", NEGATIVE, ""),
            ("2", NO_UNIT, "2h"),
            ("90", NO_UNIT, "90m"),
            ("3600", NO_UNIT, "3600s"),
            ("1h30", SPELLING, "1h30m"),
            ("1d30", UNKNOWN_TIME, ""),
            ("1:30", UNKNOWN_TIME, ""),
            ("500ms", UNKNOWN_TIME, ""),
            ("1y", SPELLING, "365d"),
            ("2 Years", SPELLING, "730d"),
            ("0,5yr", SPELLING, "182.5d"),
            ("1y6mo", UNKNOWN_TIME, ""),
            ("1M", AMBIGUOUS, ""),
            ("0.5s 1h", PART_OF_UNIT, "1h1s"),
            ("50000d", TOO_LARGE, "49710d6h28m15s"),
        ],
    );
    check(
        parse_mib,
        &[
            ("512", NO_UNIT, "512MiB"),
            ("2", NO_UNIT, "2GiB"),
            ("2 gigs", SPELLING, "2GiB"),
            ("2097152 kilobytes", SPELLING, "2097152KiB"),
            ("8 Gbit", UNKNOWN_SIZE, ""),
            ("0.3GiB", PART_OF_UNIT, "308MiB"),
        ],
    );
    check(
        parse_gib,
        &[
            ("20", NO_UNIT, "20GiB"),
            ("1PB", UNKNOWN_SIZE, ""),
            ("512MiB", PART_OF_UNIT, "1GiB"),
            ("1.5GiB", PART_OF_UNIT, "2GiB"),
            ("9999999TiB", TOO_LARGE, "4294967295GiB"),
        ],
    );
    let text = parse_amount("5").unwrap_err().to_string();
    assert_eq!(text, "\"5\" is not an amount: the unit is missing; add that, as in \"5 CTK\"");
}

/// A number of thousandths as people may type it. All spellings but the last two have that value.
fn spellings(thousandths: u128) -> [String; 9] {
    let exact = plain(thousandths * 10_u128.pow(15));
    let whole = thousandths / 1_000;
    let with_point = if exact.contains('.') { exact.clone() } else { format!("{exact}.") };
    let grouped = |separator: char| match exact.strip_prefix(&(whole / 1_000).to_string()) {
        Some(rest) if whole >= 1_000 => format!("{}{separator}{rest}", whole / 1_000),
        _ => exact.clone(),
    };
    [
        exact.trim_start_matches('0').to_owned(),
        exact.replace('.', ","),
        with_point,
        grouped(','),
        grouped(' '),
        grouped('_'),
        format!("+{exact}"),
        format!("-{exact}"),
        format!("{exact}e3"),
    ]
}

type Parse = fn(&str) -> Result<u128, ParseError>;

/// A parser, a typed text with `N` for its number, and the right spelling of that text if it has one.
fn forms() -> Vec<(Parse, &'static str, Option<&'static str>)> {
    let amount: Parse = parse_amount;
    let price: Parse = |text| parse_rate(text).map(u128::from);
    let time: Parse = |text| parse_duration(text).map(u128::from);
    let size: Parse = parse_bytes;
    let same = [
        (amount, "N", "N CTK"),
        (amount, "Nctk", "N CTK"),
        (price, "N/h", "N CTK/h"),
        (price, "N CTK per day", "N CTK/d"),
        (time, "N days", "Nd"),
        (time, "Nh30", "Nh30m"),
        (size, "N gigs", "NGiB"),
        (size, "N Megabytes", "NMiB"),
    ];
    let other = [
        (amount, &["$N", "N USD", "N€", "Nk", "N ETH", "N CTK/h"][..]),
        (price, &["$N/h", "NUSD/h", "N/m", "N/M", "N/year", "N/2h", "Nk/h", "N cents per hour"][..]),
        (time, &["NM", "Nms", "Ny6mo", "N:30", "Nd30", "N months ago"][..]),
        (size, &["NPB", "N Gbit", "NGB/s", "2xNG"][..]),
    ];
    let other = other.into_iter().flat_map(|(parse, all)| all.iter().map(move |typed| (parse, *typed, None)));
    same.into_iter().map(|(parse, typed, right)| (parse, typed, Some(right))).chain(other).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn what_is_read_or_advised_means_what_was_typed(
        thousandths in prop_oneof![1..1_000_u128, 1..100_000_u128, (1..5_000_u128).prop_map(|n| n * 1_000)],
        spelling in 0..9_usize,
        form in select(forms()),
    ) {
        let (parse, typed, right) = form;
        let typed = typed.replace('N', &spellings(thousandths)[spelling]);
        let exact = plain(thousandths * 10_u128.pow(15));
        let meant = right.filter(|_| spelling < 7).and_then(|right| parse(&right.replace('N', &exact)).ok());
        match parse(&typed) {
            Ok(value) => prop_assert_eq!(Some(value), meant, "{}", typed),
            Err(error) if [SPELLING, NO_UNIT, NO_TIME].contains(&error.problem) => {
                prop_assert_eq!(Some(parse(&error.example).unwrap()), meant, "{}", error);
            }
            Err(error) => prop_assert!(!error.to_string().contains("write it like"), "{}", error),
        }
    }
}

#[test]
fn people_read_prices_by_the_hour_and_month() {
    let typed = |text: &str| parse_rate(text).unwrap();
    assert_eq!(format_hourly(typed("0.0025 CTK/s")), "9 CTK/h");
    // What was typed comes back, although a second of it cannot be paid exactly.
    assert_eq!(format_hourly(typed("1 CTK/h")), "1 CTK/h");
    assert_eq!(format_monthly(typed("5 CTK/month")), "5 CTK/month");
    assert_eq!(format_about(1_234_567_890_000_000_000), "1.23457 CTK");
    assert_eq!(format_about(12_345_678 * BASE_UNITS_PER_CTK + 1), "12345678 CTK");
    assert_eq!((format_about(0), format_about(1)), ("0 CTK".into(), "0.000000000000000001 CTK".into()));
}

#[test]
fn what_is_written_reads_back() {
    for rate in [1, 2_500_000_000_000_000, u64::MAX] {
        assert_eq!(parse_rate(&format_rate(rate)), Ok(rate));
    }
    assert_eq!((format_duration(93_600), format_duration(0)), ("1d2h".into(), "0s".into()));
    for seconds in [1, 59, 60, 3_661, 86_400, u32::MAX] {
        assert_eq!(parse_duration(&format_duration(u64::from(seconds))), Ok(seconds));
    }
    assert_eq!(
        (format_mib(2_048), format_mib(0), format_gib(20)),
        ("2GiB".into(), "0MiB".into(), "20GiB".into())
    );
}

#[test]
fn configs_read_and_write_texts() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Config {
        #[serde(with = "ctk")]
        deposit: u128,
        #[serde(with = "rate")]
        price: u64,
        #[serde(with = "duration")]
        longest: u32,
        #[serde(with = "mebibytes")]
        memory: u32,
        #[serde(with = "gibibytes")]
        disk: u32,
    }
    let json = r#"{"deposit":"5 CTK","price":"0.001 CTK/s","longest":"2h","memory":"512MiB","disk":"10GiB"}"#;
    let config: Config = serde_json::from_str(json).unwrap();
    assert_eq!((config.longest, config.memory, config.disk), (7_200, 512, 10));
    assert_eq!(serde_json::to_string(&config).unwrap(), json);
    let error = serde_json::from_str::<Config>(&json.replace("5 CTK", "5")).unwrap_err().to_string();
    assert!(error.starts_with("\"5\" is not an amount"), "{error}");
}
