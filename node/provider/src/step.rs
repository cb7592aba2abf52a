//! The steps that a provider takes for a lease.

/// The next step for a promise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Nothing now.
    Wait,
    /// The buyer never settled: free the capacity.
    Lapse,
    /// Its buyer has ordered it: open the lease.
    Settle,
    /// Settled: remember that the machine is owed.
    NoteLeased,
    /// Settled, not confirmed yet: let the machine boot meanwhile.
    Prepare,
    /// Start the machine, or start it again.
    Provision,
    /// No new block for too long: stop the machine, and keep it.
    Pause,
    /// Its buyer wants the machine stopped.
    SwitchOff,
    /// Its buyer wants the machine to start anew.
    Reboot,
    /// Bring the machine here from its other provider.
    Fetch,
    /// Pack the machine, which leaves for another provider.
    Pack,
    /// The machine that was to leave has not begun elsewhere: it is ours again.
    TakeBack,
    /// Tell the chain that the machine runs: billing starts.
    Activate,
    /// Give the lease up before it started: everything goes back to the buyer.
    Abort,
    /// Collect what is older than the hold.
    Claim,
    /// The paid time is over, or the lease has ended: remove the machine.
    Remove,
    /// Collect the rest and the bond after the hold.
    Finish,
    /// The machine cannot be brought back, or the operator gives the lease up: end it. The unused escrow
    /// goes to the buyer, and NOTICE seconds of the bond are burned.
    GiveUp,
    /// Ended and removed: see that nothing is left of it, and close the file.
    Conclude,
    /// Long lapsed: out of the way.
    Retire,
}

impl Step {
    /// All that do something.
    pub(super) const ALL: [Self; 19] = [
        Self::Lapse,
        Self::Settle,
        Self::NoteLeased,
        Self::Prepare,
        Self::Provision,
        Self::Pause,
        Self::SwitchOff,
        Self::Reboot,
        Self::Fetch,
        Self::Pack,
        Self::TakeBack,
        Self::Activate,
        Self::Abort,
        Self::Claim,
        Self::Remove,
        Self::Finish,
        Self::GiveUp,
        Self::Conclude,
        Self::Retire,
    ];

    /// Whether it is done on the machine, and not on chain or in the store alone.
    pub(super) const fn is_on_the_machine(self) -> bool {
        use Step::{Fetch, Pack, Pause, Prepare, Provision, Reboot, Remove, SwitchOff, TakeBack};
        matches!(self, Prepare | Provision | Pause | SwitchOff | Reboot | Fetch | Pack | TakeBack | Remove)
    }

    /// The name in metrics.
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Wait => "wait",
            Self::Lapse => "lapse",
            Self::Settle => "settle",
            Self::NoteLeased => "note_leased",
            Self::Prepare => "prepare",
            Self::Provision => "provision",
            Self::Pause => "pause",
            Self::SwitchOff => "switch_off",
            Self::Reboot => "reboot",
            Self::Fetch => "fetch",
            Self::Pack => "pack",
            Self::TakeBack => "take_back",
            Self::Activate => "activate",
            Self::Abort => "abort",
            Self::Claim => "claim",
            Self::Remove => "remove",
            Self::Finish => "finish",
            Self::GiveUp => "give_up",
            Self::Conclude => "conclude",
            Self::Retire => "retire",
        }
    }
}
