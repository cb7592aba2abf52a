//! restic repositories in a folder or an S3 bucket, served over restic's REST protocol. See docs/design/volumes.md.
//!
//! A client never gets the storage's credentials. It gets a [`Session`], which decides what it may do.
//!
//! ```no_run
//! use sublet_backup::{Location, Restic as _, Rights, Session, SystemRestic, Task};
//!
//! # async fn example() -> Result<(), sublet_backup::BackupError> {
//! let restic = SystemRestic::new("/var/cache/example".into());
//! let objects = restic.open(&Location::Folder("/backups/data".into()))?;
//! restic.run(&objects, "the key", Task::Init).await?;
//! let (session, _open) = Session::new(objects, Rights::Append, 1 << 30)?;
//! println!("{}", session.url(restic.serve(&session).await?.port()));
//! # Ok(())
//! # }
//! ```

mod error;
mod folder;
mod objects;
mod rest;
mod restic;
mod s3;
mod session;

pub use self::{
    error::BackupError,
    objects::{Kind, Object, Objects},
    restic::{Location, Restic, SystemRestic, Task},
    s3::S3Location,
    session::{Refusal, Rights, Session, Traffic},
};
