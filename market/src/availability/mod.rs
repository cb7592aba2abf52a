//! When a provider sells: by a weekly [`Timetable`], or while its host is [`idle`].

pub mod idle;
mod timetable;

pub use self::timetable::{Timetable, TimetableError};
