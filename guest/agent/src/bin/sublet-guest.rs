//! The agent alone, for images that are smaller than those with the whole `sublet` in them.

fn main() -> std::process::ExitCode {
    sublet_guest::main(std::env::args_os().skip(1).collect())
}
