//! The computer that a node runs on, and what is wrong with it.

use std::{
    collections::BTreeMap,
    future::pending,
    net::Ipv4Addr,
    panic::resume_unwind,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use parking_lot::{Mutex, MutexGuard};
use sublet_base::{cpu::CpuTimes, simulation::SimulatedHost};

use crate::{clock, history};

/// What a node's process is doing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Power {
    /// It has ended, and has no further effect.
    #[default]
    Off,
    /// It runs.
    On,
    /// It stands still together with its monotonic clock, as on a closed laptop.
    Asleep,
}

/// The faults in force on a host.
#[derive(Debug, Default)]
pub struct State {
    /// Of the node's process. Machines run on without it.
    pub power: Power,
    /// Hosts reach each other if they are on the same side of a partition.
    pub side: u8,
    /// The name of a host that it reaches only after that has dialled it, as a machine does the one that it runs on.
    pub cannot_dial: Option<Arc<str>>,
    /// The RPC endpoint is unreachable.
    pub rpc_down: bool,
    /// Half of the RPC answers come from a server this many blocks behind.
    pub rpc_lag: u64,
    /// The share of RPC answers that are lost after the request took effect.
    pub rpc_loss_percent: u64,
    /// The store cannot be written.
    pub disk_full: bool,
    /// Seconds that the wall clock is ahead.
    pub clock_offset: i64,
    /// The node crashes at the nth next failpoint whose name starts with this.
    pub crash_at: Option<(String, u64)>,
    /// The processor load of the host's owner, in percent. It counts from the last reading on.
    pub load_percent: u64,
    /// What a vCPU of its machines scores in the speed test. At 0 the test prints nothing.
    pub speed: u64,
    /// Whether its machines are busy with their owners' work during that test.
    pub has_busy_guests: bool,
    /// How often its machines have run that test.
    pub speed_tests: u64,
    /// The RPC requests since the last random fault, by method.
    pub requests: BTreeMap<String, u64>,
    /// The last reading.
    pub(crate) cpu: CpuTimes,
    /// How often the node has been started.
    pub(crate) starts: u64,
}

/// One host. Clones share its state.
#[derive(Debug, Clone)]
pub struct Host {
    /// Its name in histories.
    pub name: Arc<str>,
    pub(crate) number: u8,
    state: Arc<Mutex<State>>,
}

impl Host {
    pub(crate) fn new(name: &str, number: u8) -> Self {
        Self { name: name.into(), number, state: Arc::default() }
    }

    /// Its faults, to read or change.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Only a label: no socket is ever opened.
    pub fn ip(&self) -> Ipv4Addr {
        Ipv4Addr::new(127, 1, 0, self.number)
    }

    pub(crate) fn is_on(&self) -> bool {
        self.state().power == Power::On
    }

    pub(crate) fn has_route_to(&self, other: &Self) -> bool {
        let side = self.state().side;
        side == other.state().side
    }

    /// The time that an effect takes. After a crash it never ends, so the node's other tasks achieve nothing more.
    pub(crate) async fn delay(&self, milliseconds: u64) {
        tokio::time::sleep(Duration::from_millis(milliseconds)).await;
        if !self.is_on() {
            pending::<()>().await;
        }
    }
}

impl SimulatedHost for Host {
    fn now(&self) -> SystemTime {
        UNIX_EPOCH
            + Duration::from_secs(clock::start().saturating_add_signed(self.state().clock_offset))
            + clock::elapsed()
    }

    fn cpu_times(&self) -> CpuTimes {
        let (mut state, total_ms) = (self.state(), 1_000 * clock::elapsed().as_secs());
        let busy_ms = state.cpu.busy_ms + (total_ms - state.cpu.total_ms) * state.load_percent / 100;
        state.cpu = CpuTimes { total_ms, busy_ms };
        state.cpu
    }

    fn reach(&self, failpoint: &[&str]) {
        let mut state = self.state();
        let Some((prefix, left)) = &mut state.crash_at else { return };
        let name = failpoint.join(".");
        *left -= u64::from(name.starts_with(prefix.as_str()));
        if *left == 0 {
            (state.crash_at, state.power) = (None, Power::Off);
            history::note(&self.name, format!("crashes at {name}"));
            history::count(format!("failpoint.{name}"));
            // Ends the task here, without calling the panic hook.
            resume_unwind(Box::new(()));
        }
    }
}
