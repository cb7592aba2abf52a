//! Lets a simulator supply the wall clock and receive the failpoints of the node that its thread is running.
//! Release builds never consult it.

use std::{cell::RefCell, rc::Rc, time::SystemTime};

/// The host of one simulated node.
pub trait SimulatedHost {
    /// The time of day.
    fn now(&self) -> SystemTime;

    /// The counters of its processors.
    fn cpu_times(&self) -> crate::cpu_times::CpuTimes;

    /// Called at each failpoint. To crash the node, the simulator discards all its later effects.
    fn reach(&self, failpoint: &[&str]);
}

thread_local! {
    static HOST: RefCell<Option<Rc<dyn SimulatedHost>>> = const { RefCell::new(None) };
}

/// Runs `work` on this thread as if on `host`.
pub fn on<T>(host: Rc<dyn SimulatedHost>, work: impl FnOnce() -> T) -> T {
    let outer = HOST.replace(Some(host));
    let output = work();
    HOST.set(outer);
    output
}

pub(crate) fn host() -> Option<Rc<dyn SimulatedHost>> {
    if cfg!(debug_assertions) { HOST.with_borrow(Clone::clone) } else { None }
}
