//! `sublet run`

use std::{io::IsTerminal as _, path::Path};

use alloy_primitives::hex;
use anyhow::ensure;
use clap::Args;
use sublet_api::workloads::WorkloadKind;
use sublet_base::{home, ssh::shell_words};
use sublet_infra::{
    container::{Mapping, Ports, container_script, mount_of, restart_policy},
    volume::check_name,
};

use super::{
    attach::{self, Streams},
    bundle::Bundle,
    launch::Launch,
    progress,
    terms::{self, MarketArgs, Needs, SYSTEM_MEMORY_MIB},
    variables::Variables,
    workload_name,
};
use crate::{context::Context, errors::Refused, output::note, values};

/// The smallest limit that Docker accepts.
const MIN_MEMORY_MIB: u32 = 6;
/// Docker takes one option of each group for a mount.
const MOUNT_OPTIONS: [&[&str]; 3] = [&["ro", "rw"], &["z", "Z"], &["consistent", "cached", "delegated"]];
/// The further group for a path.
const PATH_OPTIONS: &[&str] = &["private", "rprivate", "shared", "rshared", "slave", "rslave"];
/// The further group for a volume.
const VOLUME_OPTIONS: &[&str] = &["nocopy"];

#[derive(Debug, Args)]
pub(crate) struct Run {
    /// Run in the background, and print the public addresses.
    #[arg(long, short)]
    detach: bool,
    /// Pass standard input to the container.
    #[arg(long, short)]
    interactive: bool,
    /// Give the container a terminal.
    #[arg(long, short)]
    tty: bool,
    /// Accepted and not needed: the container is always removed with its machine.
    #[arg(long)]
    rm: bool,
    /// What the container is called; by default a random name.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    variables: Variables,
    /// Port to open: 80, 8080:80 or 53/udp. Usual HTTP ports and 9000/http get a public address, 3000/private does not.
    #[arg(long, short, value_parser = Mapping::parse, value_name = "PORT")]
    publish: Vec<Mapping>,
    /// A volume that is backed up, data:/data, or a copy of a local path, ./site:/srv:ro. May be given several times.
    #[arg(long, short, value_name = "SOURCE:TARGET")]
    volume: Vec<String>,
    /// Working directory in the container.
    #[arg(long, short, value_parser = absolute_path, value_name = "DIR")]
    workdir: Option<String>,
    /// User in the container.
    #[arg(long, short, value_name = "USER[:GROUP]")]
    user: Option<String>,
    /// Program to run in place of the image's.
    #[arg(long, value_name = "PROGRAM")]
    entrypoint: Option<String>,
    /// When Docker restarts the container: no, on-failure[:N], always or unless-stopped.
    #[arg(long, value_parser = restart_policy, value_name = "POLICY", requires = "detach")]
    restart: Option<String>,
    /// CPUs of the container; the machine gets the next whole number.
    #[arg(long, value_parser = terms::cpus, value_name = "N", help_heading = "Machine")]
    cpus: Option<f64>,
    /// Memory of the container; the machine gets 384MiB more. By default the machine has 1GiB.
    #[arg(long, short, value_parser = values::memory, value_name = "SIZE", help_heading = "Machine")]
    memory: Option<u32>,
    /// GPUs of the container: a number, or all for one. Needs an offer with the image docker-gpu.
    #[arg(long, value_parser = terms::gpus, value_name = "N", help_heading = "Machine")]
    gpus: Option<u32>,
    #[command(flatten)]
    market: MarketArgs,
    /// The image, and the command to run in place of its own.
    #[arg(required = true, trailing_var_arg = true, value_names = ["IMAGE", "COMMAND"], num_args = 1..)]
    image_and_command: Vec<String>,
}

impl Run {
    pub(super) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let streams = Streams { interactive: self.interactive, tty: self.tty };
        ensure!(
            self.detach || !(self.interactive && self.tty) || std::io::stdin().is_terminal(),
            "standard input is no terminal: leave out -t"
        );
        ensure!(
            self.memory.is_none_or(|mib| mib >= MIN_MEMORY_MIB),
            "--memory must be at least {MIN_MEMORY_MIB}MiB"
        );
        context.running().await?;
        let name = match &self.name {
            Some(name) => workload_name(name),
            None => format!("run-{}", hex::encode(&home::random()?[..4])),
        };
        let mut bundle = Bundle::new(&context.home, Path::new("."))?;
        let (ports, assigned) = Ports::assign(&self.publish).map_err(|error| Refused(error.to_string()))?;
        let create = shell_words(&self.arguments(&assigned, &mut bundle)?);
        let named = self.volume.iter().filter_map(|given| Some(given.split_once(':')?.0));
        let mounts = named.filter(|source| check_name(source).is_ok()).map(mount_of).collect();
        let script = container_script(&name, &create, &mounts, self.detach);
        bundle.add_bytes("start", script.as_bytes(), 0o600)?;
        let memory_mib = self.memory.map(|mib| mib.saturating_add(SYSTEM_MEMORY_MIB));
        let launch = Launch {
            name: name.clone(),
            kind: if self.detach { WorkloadKind::Container } else { WorkloadKind::AttachedContainer },
            market: self.market,
            needs: Needs {
                vcpus: self.cpus.map(terms::round_up),
                memory_mib,
                gpus: self.gpus.unwrap_or(0),
                ports,
                volumes: mounts,
                ..Needs::default()
            },
            origin: format!("the container {name}"),
            replace_machine: false,
        };
        let images = self.image_and_command.into_iter().take(1).collect();
        let confirmed = launch.confirm(context, &images, bundle).await?;
        if self.detach {
            progress::start_detached(context, &name, &confirmed).await
        } else {
            attach::run(context, &name, &confirmed, streams).await
        }
    }

    /// The arguments of `docker create`. `ports` are the machine's, for each published one.
    fn arguments(&self, ports: &[u16], bundle: &mut Bundle) -> anyhow::Result<Vec<String>> {
        let switches = [("--interactive", self.interactive), ("--tty", self.tty)];
        let mut all: Vec<String> =
            switches.iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| (*flag).into()).collect();
        let options = [
            ("workdir", self.workdir.clone()),
            ("user", self.user.clone()),
            ("entrypoint", self.entrypoint.clone()),
            ("restart", self.restart.clone()),
            ("cpus", self.cpus.map(|cpus| cpus.to_string())),
            ("gpus", self.gpus.map(|_| "all".to_owned())),
            ("memory", self.memory.map(|mib| format!("{mib}m"))),
        ];
        all.extend(options.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value?))));
        all.extend(self.variables.resolve(Path::new(""))?.iter().map(|variable| format!("--env={variable}")));
        all.extend(
            self.publish.iter().zip(ports).map(|(one, port)| format!("--publish={}", one.flag(*port))),
        );
        let mut targets = std::collections::BTreeSet::new();
        for given in &self.volume {
            let target = given.split(':').nth(1).unwrap_or(given);
            ensure!(
                targets.insert(Path::new(target)),
                "--volume names {target} twice: give each mount its own target"
            );
            all.push(format!("--volume={}", volume(given, bundle)?));
        }
        all.push("--".into());
        all.extend(self.image_and_command.iter().cloned());
        Ok(all)
    }
}

/// A value of `--volume` as the machine is to get it.
fn volume(given: &str, bundle: &mut Bundle) -> anyhow::Result<String> {
    let (source, rest) = given.split_once(':').unwrap_or(("", given));
    let is_path = source.starts_with(['/', '.']);
    ensure!(
        rest.starts_with('/') && (is_path || !source.contains(['/', '~'])),
        "--volume {given}: write it as NAME:/TARGET, or as ./PATH:/TARGET for a local path"
    );
    let (target, options) = rest
        .split_once(':')
        .map_or((rest, Vec::new()), |(target, options)| (target, options.split(',').collect()));
    ensure!(Path::new(target) != Path::new("/"), "--volume {given}: choose a target below /");
    ensure!(
        are_mount_options(&options, is_path),
        "--volume {given}: Docker takes no such options here; write :ro or :rw after the target, or nothing"
    );
    if !is_path {
        ensure!(
            !given.starts_with(':') && (source.is_empty() || check_name(source).is_ok()),
            "--volume {given}: a volume's name has two or more letters, digits, _, . or -, at most 100, and begins with a letter or digit"
        );
        return Ok(given.to_owned());
    }
    let copy = bundle.mount(source.as_ref())?;
    if copy != source && !options.contains(&"ro") && Path::new(source).exists() {
        note(format_args!(
            "warning: the container gets a copy of {source}; what it writes there does not come back"
        ));
    }
    Ok(format!("{copy}:{rest}"))
}

fn are_mount_options(options: &[&str], is_path: bool) -> bool {
    let groups = MOUNT_OPTIONS.into_iter().chain([if is_path { PATH_OPTIONS } else { VOLUME_OPTIONS }]);
    groups.filter(|group| options.iter().any(|option| group.contains(option))).count() == options.len()
}

fn absolute_path(text: &str) -> Result<String, &'static str> {
    if text.starts_with('/') {
        Ok(text.to_owned())
    } else {
        Err("expected an absolute path, for example /app")
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::{super::bundle::tests::project, *};

    fn arguments(line: &str) -> Result<String, String> {
        let (dir, mut bundle) =
            project(&[("app/site/a", ""), ("vars", "\u{feff}# no\r\n A=1 \r\n\r\nUNSET_HERE\r\n")]);
        let line = line.replace("VARS", &dir.path().join("vars").display().to_string());
        let command = Run::augment_args(clap::Command::new("run").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split(' ')).map_err(|error| error.to_string())?;
        let all = Run::from_arg_matches(&matches).unwrap().arguments(&[81], &mut bundle);
        all.map(|all| all.join("|")).map_err(|error| error.to_string())
    }

    #[test]
    fn flags_before_the_image_are_dockers_and_those_after_it_the_commands() {
        assert_eq!(
            arguments(
                "-it --rm --gpus 2 -m 64m -e B=2 --env-file VARS -p 80 -v ./site:/srv:ro -v data:/d img ls -d --name x"
            )
            .unwrap(),
            "--interactive|--tty|--gpus=all|--memory=64m|--env=A=1 |--env=B=2|--publish=81:80/tcp|\
             --volume=/srv/sublet/project/site:/srv:ro|--volume=data:/d|--|img|ls|-d|--name|x"
        );
    }

    #[test]
    fn mounts_that_docker_takes_are_passed_on() {
        for mount in ["/cache", "my_data.1:/d:rw,nocopy", "/var/run/docker.sock:/s:ro,z,rslave"] {
            assert_eq!(arguments(&format!("-v {mount} img")), Ok(format!("--volume={mount}|--|img")));
        }
    }

    #[test]
    fn what_docker_would_refuse_is_refused_before_a_machine_is_rented() {
        for (line, remedy) in [
            ("-v site/a:/srv img", "./PATH:/TARGET"),
            ("-v ./site img", "./PATH:/TARGET"),
            ("-v ./site:/srv:rx img", ":ro or :rw"),
            ("-v ./site:/srv:ro,rw img", ":ro or :rw"),
            ("-v ./site:/srv:nocopy img", ":ro or :rw"),
            ("-v data:/srv:ro:z img", ":ro or :rw"),
            ("-v data:/ img", "below /"),
            ("-v d:/srv img", "two or more"),
            ("-v :/srv img", "two or more"),
            ("-v da$ta:/srv img", "two or more"),
            ("-e =1 img", "NAME=VALUE"),
            ("-d --restart often img", "unless-stopped"),
            ("--cpus NaN img", "0.5"),
            ("--gpus device=0 img", "a number of GPUs"),
            ("-w app img", "absolute"),
            ("--network host img", "--network"),
        ] {
            assert!(arguments(line).unwrap_err().contains(remedy), "{line}");
        }
    }
}
