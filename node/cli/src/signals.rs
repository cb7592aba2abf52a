//! The signals that end a command. Once they are listened for, they no longer end the program by themselves.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::errors::Interrupted;

/// Ctrl-C and SIGTERM.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for one. Returns whether it was Ctrl-C, after which the user may be asked a question.
    pub(crate) async fn next(&mut self) -> bool {
        tokio::select! {
            _ = self.interrupt.recv() => true,
            _ = self.terminate.recv() => false,
        }
    }

    /// Awaits `work`, unless a signal comes first. `remains` says what goes on without the command then.
    pub(crate) async fn or_interrupted<T>(
        &mut self,
        work: impl Future<Output = T>,
        remains: &str,
    ) -> Result<T, Interrupted> {
        tokio::select! {
            done = work => Ok(done),
            _ = self.next() => Err(Interrupted(remains.to_owned())),
        }
    }
}

/// Listens at once for Ctrl-C, SIGTERM and the end of the terminal. The future resolves at the first of them, even if that came
/// before it was awaited.
pub fn stop_signal() -> io::Result<impl Future<Output = ()> + Send + Unpin> {
    let mut signals = Signals::new()?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(Box::pin(async move {
        tokio::select! {
            _ = signals.next() => {}
            _ = hangup.recv() => {}
        }
    }))
}
