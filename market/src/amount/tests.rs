//! Tests of the texts that people write.

use serde::{Deserialize, Serialize};

use super::read::{
    AMBIGUOUS, NO_NUMBER, NO_TIME, NO_UNIT, PART_OF_UNIT, TOO_LARGE, TOO_PRECISE, TOO_SMALL, UNKNOWN_UNIT,
};
use super::*;

#[test]
fn amounts_are_exact() {
    for (text, base_units) in [
        ("2.5 CTK", 2_500_000_000_000_000_000),
        ("2.5CTK", 2_500_000_000_000_000_000),
        (" 0.000000000000000001 CTK ", 1),
        ("0 CTK", 0),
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
    assert_eq!(parse_rate("1 CTK/h"), Ok(277_777_777_777_777));
    assert_eq!(parse_amount("2.5ctk"), parse_amount("2.5 CTK"));
    for (text, seconds) in [
        ("90s", 90),
        ("1.5h", 5_400),
        ("1h30m", 5_400),
        ("1H 30 min", 5_400),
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

/// Each text, what is wrong with it, and the nearest one that reads.
fn check<T: std::fmt::Debug>(parse: fn(&str) -> Result<T, ParseError>, rows: &[(&str, &str, &str)]) {
    for (text, problem, nearest) in rows {
        let error = parse(text).unwrap_err();
        assert_eq!((error.problem, error.example.as_str()), (*problem, *nearest), "{text}");
        assert!(parse(nearest).is_ok(), "{nearest}");
    }
}

#[test]
fn an_error_names_the_problem_and_the_nearest_text_that_reads() {
    let many = "9".repeat(60);
    check(
        parse_amount,
        &[
            ("", NO_NUMBER, "2.5 CTK"),
            ("-1 CTK", NO_NUMBER, "1 CTK"),
            (".5 CTK", NO_NUMBER, "5 CTK"),
            ("1. CTK", NO_NUMBER, "1 CTK"),
            ("1.2.3 CTK", NO_NUMBER, "2.5 CTK"),
            ("5", NO_UNIT, "5 CTK"),
            ("5 ETH", UNKNOWN_UNIT, "5 CTK"),
            ("1,5 CTK", UNKNOWN_UNIT, "1.5 CTK"),
            ("1,000 CTK", UNKNOWN_UNIT, "1000 CTK"),
            ("0.0000000000000000001 CTK", TOO_PRECISE, "2.5 CTK"),
            (&format!("{many} CTK"), TOO_LARGE, "2.5 CTK"),
        ],
    );
    check(
        parse_rate,
        &[
            ("cheap", NO_NUMBER, "9 CTK/h"),
            ("4", NO_UNIT, "4 CTK/h"),
            ("1 CTK", NO_TIME, "1 CTK/h"),
            ("1 CTK/monat", UNKNOWN_UNIT, "1 CTK/month"),
            ("300 CTK/M", AMBIGUOUS, "300 CTK/month"),
            ("1 USD/day", UNKNOWN_UNIT, "1 CTK/d"),
            ("0 CTK/s", TOO_SMALL, "9 CTK/h"),
            ("19 CTK/s", TOO_LARGE, "18.4467 CTK/s"),
        ],
    );
}

#[test]
fn an_error_of_a_time_or_a_size_names_the_nearest_one_too() {
    check(
        parse_duration,
        &[
            ("h", NO_NUMBER, "2h"),
            ("-5s", NO_NUMBER, "5s"),
            ("2", NO_UNIT, "2h"),
            ("90", NO_UNIT, "90m"),
            ("3 wochen", UNKNOWN_UNIT, "3w"),
            ("0.5s", PART_OF_UNIT, "1s"),
            ("50000d", TOO_LARGE, "49710d6h28m15s"),
        ],
    );
    check(
        parse_mib,
        &[
            ("512", NO_UNIT, "512MiB"),
            ("2", NO_UNIT, "2GiB"),
            ("2 gigs", UNKNOWN_UNIT, "2GiB"),
            ("2097152 kilobytes", UNKNOWN_UNIT, "2097152KiB"),
            ("0.3GiB", PART_OF_UNIT, "308MiB"),
        ],
    );
    check(
        parse_gib,
        &[
            ("20", NO_UNIT, "20GiB"),
            ("512MiB", PART_OF_UNIT, "1GiB"),
            ("1.5GiB", PART_OF_UNIT, "2GiB"),
            ("9999999TiB", TOO_LARGE, "4294967295GiB"),
        ],
    );
    let text = parse_amount("5").unwrap_err().to_string();
    assert_eq!(text, "\"5\" is not an amount: the unit is missing; write it like \"5 CTK\"");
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
