//! Support for the tests that generate files in `docs/`.

/// Compares a file of `docs/` with `text`. With `UPDATE=1`, writes the file first.
pub(crate) fn assert_current(name: &str, text: &str) {
    let file = format!("{}/../../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, text).unwrap();
    }
    let committed = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(committed == text, "docs/{name} is out of date: run the test with UPDATE=1");
}

/// The start of a page: its title, and a notice for whoever opens the file to edit it.
pub(crate) fn title(title: &str, source: &str) -> String {
    format!(
        "# {title}\n\n<!-- Generated from {source}. To rewrite it, run the daemon's tests with UPDATE=1. -->\n"
    )
}

/// A Markdown table, after an empty line.
pub(crate) fn table<const N: usize>(head: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| {
        let cells = cells.map(|cell| cell.replace('|', "\\|"));
        format!("| {} |\n", cells.join(" | ")).replace("  |", " |")
    };
    let lines = [head.map(str::to_owned), head.map(|_| "---".to_owned())].into_iter().chain(rows);
    format!("\n{}", lines.map(line).collect::<String>())
}

/// A paragraph in lines of at most 130 characters, after an empty line.
pub(crate) fn paragraph(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 130 => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    format!("\n{}\n", lines.join("\n"))
}

/// Turns each code span that is a path below `docs/` into a link from `docs/reference/`. Doc comments name pages this
/// way because a relative link would be dead in rustdoc.
pub(crate) fn with_links(text: &str) -> String {
    let parts = text.split('`').enumerate().map(|(index, part)| match part.strip_prefix("docs/") {
        _ if index % 2 == 0 => part.to_owned(),
        Some(target) => format!("[{}](../{target})", target.split('#').next().unwrap_or(target)),
        None => format!("`{part}`"),
    });
    parts.collect()
}
