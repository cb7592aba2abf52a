//! Text in columns: a [`Table`] of many records, and the [`Facts`] of one.

use std::fmt::{self, Display};

use comfy_table::presets::NOTHING;

use crate::output::Room;

/// A table with one row for each record. Each column is added with the function that makes its cells.
pub(crate) struct Table<T> {
    records: Vec<T>,
    columns: Vec<Column>,
    room: Room,
}

struct Column {
    heading: String,
    /// The column with the highest number is left out first; 0 stays.
    rank: u8,
    cells: Vec<String>,
}

impl<T: Copy> Table<T> {
    /// A table that is as wide as its contents.
    pub(crate) fn of(records: impl IntoIterator<Item = T>) -> Self {
        Self::within(Room::wide(), records)
    }

    /// A table that leaves out optional columns until it fits. What is still too long is cut.
    pub(crate) fn within(room: Room, records: impl IntoIterator<Item = T>) -> Self {
        Self { records: records.into_iter().collect(), columns: Vec::new(), room }
    }

    /// Adds a column that always stays.
    pub(crate) fn column<D: Display>(self, heading: &str, cell: impl Fn(T) -> D) -> Self {
        self.optional(heading, 0, cell)
    }

    /// Adds a column that may be left out. Those with a higher `rank` go first.
    pub(crate) fn optional<D: Display>(mut self, heading: &str, rank: u8, cell: impl Fn(T) -> D) -> Self {
        let cells = self.records.iter().map(|record| cell(*record).to_string()).collect();
        self.columns.push(Column { heading: heading.to_uppercase(), rank, cells });
        self
    }

    /// Removes the columns that are empty in every row.
    pub(crate) fn sparse(mut self) -> Self {
        self.columns.retain(|column| column.cells.iter().any(|cell| !cell.is_empty()));
        self
    }

    /// Takes the last column back unless it is wanted.
    pub(crate) fn only_if(mut self, is_wanted: bool) -> Self {
        self.columns.pop_if(|_| !is_wanted);
        self
    }

    /// The table, or this text if it has no rows.
    pub(crate) fn or(self, none: impl Into<String>) -> String {
        if self.records.is_empty() { none.into() } else { self.to_string() }
    }
}

impl<T> Display for Table<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut columns: Vec<&Column> = self.columns.iter().collect();
        let width = self.room.columns().unwrap_or(usize::MAX);
        loop {
            let mut table = comfy_table::Table::new();
            table.load_style(NOTHING).set_header(columns.iter().map(|column| &column.heading));
            for row in 0..self.records.len() {
                table.add_row(columns.iter().map(|column| &column.cells[row]));
            }
            let text = table.to_string();
            let lines = text.lines().map(str::trim_end);
            let fits = lines.clone().all(|line| line.chars().count() <= width);
            let optional = (0..columns.len()).filter(|at| !fits && columns[*at].rank > 0);
            match optional.max_by_key(|at| columns[*at].rank) {
                Some(at) => _ = columns.remove(at),
                None => {
                    return f.write_str(&lines.map(|line| cut(line, width)).collect::<Vec<_>>().join("\n"));
                }
            }
        }
    }
}

fn cut(line: &str, width: usize) -> String {
    if line.chars().count() <= width {
        return line.to_owned();
    }
    line.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}

/// Two columns: names and values.
#[derive(Default)]
pub(crate) struct Facts(Vec<(&'static str, String)>);

impl Facts {
    /// Begins with the first row.
    pub(crate) fn of(name: &'static str, value: impl Display) -> Self {
        Self::default().row(name, value)
    }

    pub(crate) fn row(self, name: &'static str, value: impl Display) -> Self {
        self.rows(name, [value])
    }

    /// Adds a row for each value, and so none for a `None`.
    pub(crate) fn rows(mut self, name: &'static str, values: impl IntoIterator<Item: Display>) -> Self {
        self.0.extend(values.into_iter().map(|value| (name, value.to_string())));
        self
    }

    /// Removes the rows whose value is empty.
    pub(crate) fn sparse(mut self) -> Self {
        self.0.retain(|(_, value)| !value.is_empty());
        self
    }
}

impl Display for Facts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.0.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        let lines: Vec<_> = self.0.iter().map(|(name, value)| format!("{name:width$}  {value}")).collect();
        f.write_str(&lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(room: Room, records: &[(&str, u32)]) -> String {
        Table::within(room, records)
            .column("name", |one| one.0)
            .optional("first", 2, |one| one.1)
            .optional("second", 1, |one| one.1)
            .column("unused", |_| "")
            .sparse()
            .or("nothing")
    }

    #[test]
    fn columns_are_left_out_by_their_rank_and_then_lines_are_cut() {
        let headings = |room| {
            let text = listed(room, &[("web1", 7)]);
            text.lines().next().unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
        };
        assert_eq!(headings(Room::wide()), "NAME FIRST SECOND");
        assert_eq!(headings(Room::of(16)), "NAME SECOND");
        assert_eq!(headings(Room::of(8)), "NAME");
        let cut = listed(Room::of(8), &[("a-long-name", 7)]);
        assert!(cut.ends_with('…') && cut.lines().all(|line| line.chars().count() <= 8), "{cut}");
        assert_eq!(listed(Room::wide(), &[]), "nothing");
    }

    #[test]
    fn facts_are_aligned_by_the_names_that_are_shown() {
        let facts =
            Facts::of("id", 7).rows("a missing one", None::<u8>).row("an empty one", "").rows("port", [1, 2]);
        assert_eq!(facts.sparse().to_string(), "id    7\nport  1\nport  2");
    }
}
