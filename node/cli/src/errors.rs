//! Errors that have an exit code of their own.

/// A refusal that is nobody's failure: exit code 4.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Refused(pub(crate) String);

/// Returns a [`Refused`] with a formatted text, as `bail!` returns a failure.
macro_rules! refuse {
    ($($text:tt)+) => {
        return Err($crate::errors::Refused(format!($($text)+)).into())
    };
}
pub(crate) use refuse;

/// Something is not well, and the output has said what: as [`Refused`], without a second document for programs.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Shown(pub(crate) String);

/// A container ended with this exit code, which becomes the command's. Nothing more is printed.
#[derive(Debug, thiserror::Error)]
#[error("the container exited with code {0}")]
pub(crate) struct Exited(pub(crate) u8);

/// A signal ended the command while something goes on without it. The text says what, and how to end that.
#[derive(Debug, thiserror::Error)]
#[error("interrupted: {0}")]
pub(crate) struct Interrupted(pub(crate) String);
