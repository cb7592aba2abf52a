//! JSON writes characters beyond U+FFFF as two escapes, `\ud83d\ude80`, which the YAML parser refuses. Their first backslashes are
//! masked by a character that the text does not have, so that columns stay, and each scalar is restored by its own rules.

use std::{borrow::Cow, collections::BTreeSet, ops::RangeInclusive};

const PRIVATE_USE: RangeInclusive<char> = '\u{e000}'..='\u{f8ff}';
/// Of `uD83D\uDE80`, behind the first backslash.
const PAIR_BYTES: usize = 11;

pub(super) struct Masked {
    text: String,
    mask: Option<char>,
}

impl Masked {
    pub(super) fn of(text: &str) -> Self {
        let used: BTreeSet<char> = text.chars().filter(|c| PRIVATE_USE.contains(c)).collect();
        let mask = { PRIVATE_USE }.find(|c| !used.contains(c));
        let Some(mask) = mask else { return Self { text: text.to_owned(), mask } };
        let (mut masked, mut rest) = (String::with_capacity(text.len()), text);
        while let Some((before, behind)) = rest.split_once('\\') {
            masked.push_str(before);
            rest = if let Some((escapes, rest)) =
                behind.split_at_checked(PAIR_BYTES).filter(|(escapes, _)| pair(escapes).is_some())
            {
                masked.push(mask);
                masked.push_str(&escapes.replace('\\', mask.encode_utf8(&mut [0; 4])));
                rest
            } else {
                // An escaped backslash begins no escape.
                let rest = behind.strip_prefix('\\');
                masked.push_str(if rest.is_some() { r"\\" } else { r"\" });
                rest.unwrap_or(behind)
            };
        }
        masked.push_str(rest);
        Self { mask: (masked != text).then_some(mask), text: masked }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// A scalar as it was meant: escapes count only between double quotes.
    pub(super) fn restore<'a>(&self, scalar: &'a str, has_escapes: bool) -> Cow<'a, str> {
        let Some(mask) = self.mask.filter(|mask| scalar.contains(*mask)) else {
            return Cow::Borrowed(scalar);
        };
        if !has_escapes {
            return Cow::Owned(scalar.replace(mask, r"\"));
        }
        let mut parts = scalar.split(mask);
        let mut text = parts.next().unwrap_or_default().to_owned();
        while let (Some(high), Some(low)) = (parts.next(), parts.next()) {
            let (low, rest) = low.split_at_checked(high.len()).unwrap_or((low, ""));
            text.extend(pair(&format!(r"{high}\{low}")));
            text.push_str(rest);
        }
        Cow::Owned(text)
    }
}

/// The character that `uD83D\uDE80` stands for.
fn pair(escapes: &str) -> Option<char> {
    let (high, low) = escapes.strip_prefix('u')?.split_once(r"\u")?;
    let units = [u16::from_str_radix(high, 16).ok()?, u16::from_str_radix(low, 16).ok()?];
    char::decode_utf16(units).next()?.ok().filter(|c| c.len_utf16() == 2)
}
