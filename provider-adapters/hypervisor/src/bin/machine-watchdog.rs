//! The watchdog alone, for the tests of this crate, which have no `sublet` binary. Nothing else uses it.

fn main() -> std::io::Result<()> {
    // After the program's name and the command.
    let arguments: Vec<_> = std::env::args_os().skip(2).collect();
    sublet_adapter_hypervisor::keep_machine(&arguments)
}
