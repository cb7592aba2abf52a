//! Errors and warnings of a document, as compilers write them: `FILE:LINE:COLUMN: what`.

use std::path::Path;

use sublet_infra::DocumentError;

use crate::output::note;

fn line(file: &Path, finding: &DocumentError) -> String {
    let place = finding.at.map(|at| format!(":{}:{}", at.line, at.column)).unwrap_or_default();
    format!("{}{place}: {}", file.display(), finding.text)
}

/// All errors as one, a line each.
pub(crate) fn refusal(file: &Path, errors: &[DocumentError]) -> anyhow::Error {
    anyhow::anyhow!(errors.iter().map(|error| line(file, error)).collect::<Vec<_>>().join("\n"))
}

pub(crate) fn warn(file: &Path, warnings: &[DocumentError]) {
    warnings.iter().for_each(|warning| note!("warning: {}", line(file, warning)));
}
