//! A node's process: a single-threaded runtime with a paused clock. Dropping it is a crash.

use std::{io, rc::Rc, sync::Arc, time::Duration};

use parking_lot::{Condvar, Mutex};
use sublet_base::simulation;
use tokio::runtime::{Builder, Handle, Runtime};

use crate::{clock::TICK, host::Host};

pub(crate) struct Process {
    runtime: Runtime,
    gate: Arc<Gate>,
    host: Rc<Host>,
}

impl Process {
    pub(crate) fn new(host: &Host) -> io::Result<Self> {
        let gate = Arc::<Gate>::default();
        let [spawned, started, stopped, idle] = [(); 4].map(|()| Arc::clone(&gate));
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .max_blocking_threads(1)
            .thread_keep_alive(Duration::ZERO)
            // The only hook that runs on the spawning thread.
            .thread_name_fn(move || {
                spawned.set(Worker::Waiting);
                "blocking".to_owned()
            })
            .on_thread_start(move || started.wait_for(Worker::Running))
            .on_thread_stop(move || stopped.set(Worker::None))
            .on_thread_park(move || idle.run_worker())
            .build()?;
        Ok(Self { runtime, gate, host: Rc::new(host.clone()) })
    }

    pub(crate) fn handle(&self) -> &Handle {
        self.runtime.handle()
    }

    /// Runs its tasks for one tick.
    pub(crate) fn step(&self) {
        simulation::on(self.host.clone(), || self.runtime.block_on(async { tokio::time::sleep(TICK).await }));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The runtime waits for its worker.
        self.gate.run_worker();
    }
}

/// Lets blocking work run only while all tasks wait, so the kernel's scheduler cannot change a history.
#[derive(Default)]
struct Gate {
    worker: Mutex<Worker>,
    changed: Condvar,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Worker {
    #[default]
    None,
    Waiting,
    Running,
}

impl Gate {
    fn set(&self, state: Worker) {
        *self.worker.lock() = state;
        self.changed.notify_all();
    }

    fn wait_for(&self, state: Worker) {
        self.changed.wait_while(&mut self.worker.lock(), |worker| *worker != state);
    }

    fn run_worker(&self) {
        if *self.worker.lock() == Worker::Waiting {
            self.set(Worker::Running);
            self.wait_for(Worker::None);
        }
    }
}
