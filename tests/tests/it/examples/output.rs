//! Compares the output that a page shows with what the command has printed.
//!
//! Each shown line must be on the screen, in the same order. A page may leave lines out. What differs from run to run
//! is not compared: the spacing, words that begin with a digit, and long words with a digit in them, such as ids and
//! URLs, and providers' generated names. A line that is only a whole number is a result, and is compared exactly. The
//! word `…` stands for any words.

/// Shorter words with a digit are names, such as `web1`.
const SHORTEST_ID: usize = 8;
const ANY_WORDS: &str = "…";
const VARYING: &str = "#";

/// The first line of `shown` that is not on the screen after the lines before it.
pub(super) fn missing<'a>(shown: &'a [String], screen: &str) -> Option<&'a str> {
    let mut printed = screen.lines();
    let mut expected = shown.iter().map(|line| line.trim()).filter(|line| !["", ANY_WORDS].contains(line));
    expected.find(|line| !printed.any(|one| is_shown_as(one, line)))
}

fn is_shown_as(printed: &str, shown: &str) -> bool {
    if shown.bytes().all(|byte| byte.is_ascii_digit()) {
        return printed.trim() == shown;
    }
    fits(&shape(printed), &shape(shown))
}

/// The words of a line, with one mark for each run of words that vary: `9m 58s` may be `10m` the next time.
fn shape(line: &str) -> Vec<&str> {
    let mut words: Vec<_> =
        line.split_whitespace().map(|word| if varies(word) { VARYING } else { word }).collect();
    for (at, pair) in line.split_whitespace().collect::<Vec<_>>().windows(2).enumerate() {
        // A provider's name, as in `calm-heron 0xB6A8`, follows from its address.
        if pair[0].contains('-') && pair[1].starts_with("0x") {
            words[at] = VARYING;
        }
    }
    words.dedup_by(|word, before| *word == VARYING && *before == VARYING);
    words
}

fn varies(word: &str) -> bool {
    let bare = word.trim_matches(|c: char| c.is_ascii_punctuation());
    let is_hex = bare.chars().all(|c| c.is_ascii_hexdigit());
    let is_id = bare.len() >= SHORTEST_ID && (is_hex || bare.contains(|c: char| c.is_ascii_digit()));
    let is_shortened = word != ANY_WORDS && word.contains(ANY_WORDS);
    is_id || is_shortened || bare.starts_with(|c: char| c.is_ascii_digit())
}

fn fits(printed: &[&str], shown: &[&str]) -> bool {
    match shown {
        [] => printed.is_empty(),
        [ANY_WORDS, rest @ ..] => (0..=printed.len()).any(|skipped| fits(&printed[skipped..], rest)),
        [word, rest @ ..] => printed.first() == Some(word) && fits(&printed[1..], rest),
    }
}

/// A screen without its colours.
pub(super) fn plain(screen: &str) -> String {
    let mut parts = screen.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let texts =
        parts.map(|part| part.split_once(|c: char| c.is_ascii_alphabetic()).map_or("", |(_, text)| text));
    std::iter::once(first).chain(texts).collect()
}

fn lacks(shown: &str, screen: &str) -> Option<String> {
    missing(&shown.lines().map(Into::into).collect::<Vec<_>>(), screen).map(Into::into)
}

#[test]
fn amounts_ids_times_and_spacing_may_differ() {
    let screen = "waiting\n NAME  ID        COST       ENDS\n web1  0x9eadc9c4  0.25 CTK  in 9m 58s\ndone\n";
    assert_eq!(lacks(" NAME ID COST ENDS\n web1 0x11… 3 CTK in 10m", screen), None);
    assert_eq!(lacks("by calm-heron 0xB6A8", "by easy-koala 0x0000"), None);
    assert_eq!(lacks("waiting\n…\n web1 … CTK …\n\ndone", screen), None);
}

#[test]
fn words_their_order_and_results_may_not() {
    let screen = "web1 costs 2 CTK\n144\ndone\n";
    for (shown, line) in [
        ("web2 costs 2 CTK", "web2 costs 2 CTK"),
        ("web1 costs 2", "web1 costs 2"),
        ("web1 costs CTK", "web1 costs CTK"),
        ("145", "145"),
        ("done\n144", "144"),
        ("done\ndone", "done"),
    ] {
        assert_eq!(lacks(shown, screen).as_deref(), Some(line), "{shown}");
    }
}

#[test]
fn colours_are_removed() {
    assert_eq!(plain("a \x1b[1;31mred\x1b[0m word\x1b[?25h"), "a red word");
}
