//! Gives one idea one name in every command. A released name stays, so each command takes all words for an idea.

use clap::{Arg, Command};

/// Subcommands that mean the same. The first of each row is the usual word, which every help shows.
pub(crate) const VERBS: [&[&str]; 4] = [
    &["ls", "list"],
    &["show", "status"],
    &["set", "update", "change"],
    &["rm", "remove", "delete", "destroy"],
];

/// Flags that mean the same, likewise.
pub(crate) const FLAGS: [&[&str]; 9] = [
    &["cpus", "vcpus"],
    &["max-rate", "max-price"],
    &["prepay", "paid-ahead"],
    &["private-network", "net"],
    &["tail", "lines"],
    &["valid-for", "expires"],
    &["reason", "why"],
    &["slots", "seats"],
    &["max-stake", "most-stake"],
];

/// Flags that have the same letter wherever it is free.
const LETTERS: [(&str, char); 3] = [("env", 'e'), ("label", 'l'), ("memory", 'm')];

/// Its `update` fetches a newer network file, and sets nothing.
const WITH_OWN_VERBS: &str = "network";

/// Adds the missing words to all commands below the top, whose own commands are nouns.
pub(crate) fn add(top: Command) -> Command {
    top.mut_subcommands(complete)
}

fn complete(command: Command) -> Command {
    let flags: Vec<String> = command.get_arguments().flat_map(names_of_flag).map(Into::into).collect();
    let letters: Vec<char> = command.get_arguments().filter_map(Arg::get_short).collect();
    let verbs: Vec<String> = command.get_subcommands().flat_map(names_of_verb).map(Into::into).collect();
    let has_own_verbs = command.get_name() == WITH_OWN_VERBS;
    command.mut_args(|flag| with_letter(with_flags(flag, &flags), &letters)).mut_subcommands(|verb| {
        let verb = complete(verb);
        if has_own_verbs { verb } else { with_verbs(verb, &verbs) }
    })
}

fn names_of_flag(flag: &Arg) -> impl Iterator<Item = &str> {
    flag.get_long().into_iter().chain(flag.get_all_aliases().unwrap_or_default())
}

fn names_of_verb(verb: &Command) -> impl Iterator<Item = &str> {
    std::iter::once(verb.get_name()).chain(verb.get_all_aliases())
}

/// The synonyms of `names` that are not `taken`, and whether each is the usual word.
fn missing(rows: &[&[&'static str]], names: &[&str], taken: &[String]) -> Vec<(&'static str, bool)> {
    let rows = rows.iter().filter(|row| row.iter().any(|word| names.contains(word)));
    let words = rows.flat_map(|row| row.iter().map(|word| (*word, *word == row[0])));
    words.filter(|(word, _)| !taken.iter().any(|one| one == word)).collect()
}

fn with_flags(flag: Arg, taken: &[String]) -> Arg {
    // Not by its aliases: in `sublet run`, `--net` is short for Docker's `--network`.
    let words = missing(&FLAGS, flag.get_long().as_slice(), taken);
    words.into_iter().fold(
        flag,
        |flag, (word, is_usual)| if is_usual { flag.visible_alias(word) } else { flag.alias(word) },
    )
}

fn with_letter(flag: Arg, taken: &[char]) -> Arg {
    let letter =
        LETTERS.iter().find(|(name, letter)| flag.get_long() == Some(name) && !taken.contains(letter));
    match letter {
        Some((_, letter)) => flag.short(*letter),
        None => flag,
    }
}

fn with_verbs(verb: Command, taken: &[String]) -> Command {
    let words = missing(&VERBS, &names_of_verb(&verb).collect::<Vec<_>>(), taken);
    words.into_iter().fold(
        verb,
        |verb, (word, is_usual)| if is_usual { verb.visible_alias(word) } else { verb.alias(word) },
    )
}

#[cfg(test)]
mod tests {
    use crate::program::{definition, parse};

    fn parsed(line: &str) -> String {
        let words: Vec<_> = format!("sublet {line}").split(' ').map(Into::into).collect();
        format!("{:?}", parse(&words).unwrap_or_else(|error| panic!("{line}: {error}")))
    }

    #[test]
    fn no_word_has_two_meanings_in_one_command() {
        definition().debug_assert();
    }

    #[test]
    fn the_usual_word_and_the_released_one_do_the_same() {
        for (usual, released) in [
            (
                "rent --name b --cpus 2 -m 1GiB -e A=1 --private-network a",
                "rent --name b --vcpus 2 --memory 1GiB --env A=1 --net a",
            ),
            ("run --vcpus 2 --prepay 2h nginx", "run --cpus 2 --paid-ahead 2h nginx"),
            ("deploy apply a.yaml --max-rate 2/h", "deploy apply a.yaml --max-price 2/h"),
            ("deploy rm a", "deploy destroy a"),
            ("deploy list", "deploy show"),
            ("container set a --budget 1", "container update a --budget 1"),
            ("sandbox show", "sandbox status"),
            ("net ls", "net list"),
            ("image rm a", "image remove a"),
            ("sandbox key delete a", "sandbox key rm a"),
            ("node logs --tail 5", "node logs --lines 5"),
        ] {
            assert_eq!(parsed(usual), parsed(released));
        }
    }

    #[test]
    fn a_word_with_a_meaning_of_its_own_keeps_it() {
        let top = definition();
        assert!(top.find_subcommand("network").unwrap().find_subcommand("set").is_none());
        assert_eq!(parsed("run --net host nginx"), parsed("run --network host nginx"));
        assert_ne!(parsed("context rm a"), parsed("context revoke a"));
    }
}
