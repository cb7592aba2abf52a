//! Where programs run that read what a tenant has written: QEMU and its disk tool.
//!
//! bubblewrap gives them user, process and mount namespaces of their own and no capabilities. They see the system's
//! programs, read-only, and what they are told to see of the machine's folder; no other process, no other file. The
//! program is the first process there: when it ends, nothing is left.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use sublet_base::child;

use crate::confidential::SEV_SNP_GUEST;

pub(crate) const BWRAP: &str = "bwrap";
/// For what is to end with the node that started it. Machines are not.
pub(crate) const WITH_US: &str = "--die-with-parent";
/// What a program is started by that is to end with its sandbox's outer process, and only with that.
pub(crate) const WITH_SANDBOX: [&str; 4] = ["setpriv", "--pdeathsig", "KILL", "--"];
/// QEMU's device that is a real one of the host.
pub(crate) const VFIO: &str = "vfio-pci";
/// What QEMU reads and opens to take one.
const VFIO_FILES: &str = "--dev-bind /dev/vfio /dev/vfio --ro-bind /sys/bus/pci /sys/bus/pci \
                          --ro-bind /sys/devices /sys/devices --ro-bind-try /sys/kernel/iommu_groups /sys/kernel/iommu_groups";
/// The AMD secure processor, through which QEMU launches a confidential machine.
pub(crate) const SEV_DEVICE: &str = "/dev/sev";
const ISOLATED: &str = "--unshare-user --uid 1000 --gid 1000 --unshare-pid --unshare-ipc --unshare-uts \
                        --unshare-cgroup-try --cap-drop ALL --as-pid-1 --proc /proc --dev /dev \
                        --ro-bind /usr /usr --ro-bind-try /etc/ld.so.cache /etc/ld.so.cache \
                        --ro-bind-try /etc/alternatives /etc/alternatives --dev-bind-try /dev/kvm /dev/kvm";

/// Which files of its folder a program may change. It reads all of them.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Writes<'a> {
    /// These, and it can make no new ones.
    Only(&'a [&'a str]),
    /// All, and new ones.
    Folder,
}

/// A program with its arguments in a sandbox, with `dir` as its working directory. `more` are options of bubblewrap.
pub(crate) fn command(
    dir: &Path,
    writes: Writes<'_>,
    more: &[OsString],
    program: &[OsString],
) -> io::Result<Command> {
    let mut command = child::command(BWRAP);
    command.args(ISOLATED.split_whitespace());
    for system in ["/bin", "/sbin", "/lib", "/lib64"].map(Path::new) {
        match fs::read_link(system) {
            Ok(target) => command.arg("--symlink").arg(target).arg(system),
            Err(_) => command.arg("--ro-bind-try").arg(system).arg(system),
        };
    }
    match writes {
        Writes::Folder => {
            command.arg("--bind").arg(dir).arg(dir);
        }
        Writes::Only(files) => {
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                // No sockets: the one of the machine's uplink opens ports of the host.
                if entry.file_type()?.is_file() {
                    let is_writable = files.iter().any(|file| entry.file_name() == *file);
                    let path = entry.path();
                    // What others are just writing may be gone when it is its turn.
                    command.arg(if is_writable { "--bind" } else { "--ro-bind-try" }).arg(&path).arg(&path);
                }
            }
        }
    }
    // A kernel's command line may come from another host: it opens nothing here.
    let is_cmdline = |at: usize| {
        at.checked_sub(1).and_then(|at| program.get(at)).is_some_and(|before| before == "-append")
    };
    let ours = || program.iter().enumerate().filter(|(at, _)| !is_cmdline(*at)).map(|(_, argument)| argument);
    let has =
        |kind: &str| ours().any(|argument| argument.to_str().is_some_and(|text| text.starts_with(kind)));
    if has(VFIO) {
        command.args(VFIO_FILES.split_whitespace());
    }
    if has(SEV_SNP_GUEST) {
        command.args(["--dev-bind", SEV_DEVICE, SEV_DEVICE]);
    }
    for file in ours().flat_map(|argument| named_files(argument)) {
        command.arg("--ro-bind").arg(file).arg(file);
    }
    command.arg("--chdir").arg(dir).args(more).args(["--remount-ro", "/", "--"]).args(program);
    Ok(command)
}

/// The files outside of the folder that an argument names, as a whole or in `option=PATH,…`.
fn named_files(argument: &OsStr) -> Vec<&Path> {
    let whole = Path::new(argument);
    if whole.is_absolute() && whole.is_file() {
        return vec![whole];
    }
    let parts = argument.to_str().into_iter().flat_map(|text| text.split([',', '=']));
    parts.map(Path::new).filter(|path| path.is_absolute() && path.is_file()).collect()
}

/// Why there can be no sandbox on this host, found out once.
pub(crate) fn fault() -> Option<&'static str> {
    static FAULT: OnceLock<Option<String>> = OnceLock::new();
    let look = || {
        let tried = command(Path::new("/usr"), Writes::Only(&[]), &[WITH_US.into()], &["true".into()])
            .and_then(|mut command| command.stdin(Stdio::null()).output());
        match tried {
            Ok(output) if output.status.success() => None,
            Ok(output) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
            Err(error) => Some(format!("{BWRAP} cannot be started: {error}")),
        }
    };
    FAULT.get_or_init(look).as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kernels_command_line_shows_no_file_of_the_host() {
        let (dir, secret) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
        let is_shown = |option: &str| {
            let program = ["qemu".into(), option.into(), format!("file={}", secret.path().display()).into()];
            let command = command(dir.path(), Writes::Only(&[]), &[], &program).unwrap();
            command.get_args().any(|argument| argument == secret.path())
        };
        assert!(is_shown("-drive") && !is_shown("-append"));
    }

    #[test]
    fn only_a_confidential_machine_sees_the_secure_processor() {
        let dir = tempfile::tempdir().unwrap();
        let is_shown = |option: &str, value: &str| {
            let program = ["qemu", option, value].map(OsString::from);
            let command = command(dir.path(), Writes::Only(&[]), &[], &program).unwrap();
            command.get_args().any(|argument| argument == SEV_DEVICE)
        };
        assert!(is_shown("-object", "sev-snp-guest,id=sev"));
        assert!(!is_shown("-append", "sev-snp-guest,id=sev") && !is_shown("-object", "memory-backend-memfd"));
    }

    fn run(dir: &Path, writes: Writes<'_>, script: &str) -> String {
        let program = ["sh", "-c", script].map(OsString::from);
        let output = command(dir, writes, &[], &program).unwrap().output().unwrap();
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    #[test]
    fn a_program_sees_its_folder_and_nothing_else_of_the_host() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().canonicalize().unwrap();
        for file in ["disk", "record"] {
            fs::write(path.join(file), "old").unwrap();
        }
        fs::write(path.with_extension("secret"), "secret").unwrap();
        let script = format!(
            "echo new >disk; echo new >record; echo new >other; ls -A {}; ls /root /home /etc/passwd; ls /proc | grep -c '^[0-9]'",
            path.parent().unwrap().display()
        );
        let said = run(&path, Writes::Only(&["disk"]), &script);
        fs::remove_file(path.with_extension("secret")).unwrap();
        let name = path.file_name().unwrap().to_string_lossy();
        assert!(said.starts_with(&*name) && said.lines().count() == 2, "{said}");
        let read = |file: &str| fs::read_to_string(path.join(file)).unwrap();
        assert_eq!((read("disk").trim(), read("record").trim()), ("new", "old"));
        assert!(!path.join("other").exists());
        run(&path, Writes::Folder, "echo new >other");
        assert_eq!(read("other").trim(), "new");
    }

    #[test]
    fn named_files_are_those_that_are_there() {
        let named = |argument: &'static str| named_files(OsStr::new(argument)).len();
        assert_eq!(named("/bin/sh"), 1);
        assert_eq!(named("if=pflash,file=/bin/sh,readonly=on"), 1);
        assert_eq!(named("file=/,other=/nowhere"), 0);
    }
}
