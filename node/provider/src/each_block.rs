//! Runs a pass for each new block.

use sublet_runtime::{Reconciler, changed};
use tokio::sync::watch;

/// A reconciler whose `pass` is also due whenever the chain's head changes.
pub(crate) struct EachBlock<H, F> {
    pub(crate) heads: watch::Receiver<H>,
    pub(crate) pass: F,
}

impl<H: Send + Sync, F: Reconciler> Reconciler for EachBlock<H, F> {
    type Error = F::Error;

    fn pass(&mut self) -> impl Future<Output = Result<(), F::Error>> + Send {
        self.pass.pass()
    }

    fn trigger(&mut self) -> impl Future<Output = ()> + Send {
        changed(&mut self.heads)
    }
}
