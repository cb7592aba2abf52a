//! `sublet job run`

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use alloy_primitives::hex;
use anyhow::{Context as _, ensure};
use clap::{Args, CommandFactory as _, Parser};
use sublet_api::{
    client::ApiClient,
    jobs::{JobInfo, JobOptions, JobRequest},
    types::Amount,
};
use sublet_base::home;
use sublet_infra::quote::{QuoteInfo, QuoteKind};

use super::{bucket, delivery, file, manifest, origin::Origin, tasks::Sources, wait};
use crate::{
    ask::confirm,
    commands::{
        containers::{
            bundle::Packed,
            images::{ImageIdentity, Images},
            pool::{files, funds, machine::MachineArgs, shared::Shared},
            terms::round_up,
            transfer::persist,
            variables::Variables,
        },
        quote,
    },
    content::IpfsArgs,
    context::Context,
    errors::{Refused, refuse},
    output::note,
    values::{self, text_of},
};

#[derive(Debug, Args)]
pub(crate) struct Start {
    /// Read the job from a TOML file, whose keys are these flags. Only --detach, --manifest and --yes go with it.
    #[arg(long, short, value_name = "FILE", conflicts_with_all = Spec::flags())]
    file: Option<PathBuf>,
    /// Do not wait for its end.
    #[arg(long, short)]
    detach: bool,
    /// When every task is done, write the hashes of the image, the inputs and the results to this file, for `sublet job compare`.
    #[arg(long, value_name = "FILE", conflicts_with = "detach")]
    manifest: Option<PathBuf>,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    spec: Spec,
}

#[derive(Debug, Parser)]
struct Spec {
    /// The program and its arguments, with the placeholders {in}, {out}, {name}, {shared}, {1}, {2} and so on. Without {out},
    /// its standard output is the result.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// What the job is called; by default a random name.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The container image in which each task runs.
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Send the image from this host's Docker, so that machines pull nothing and get no registry login.
    #[arg(long, alias = "send-image", requires = "image")]
    send_images: bool,
    /// The folder for the results, or a bucket as s3://BUCKET/PREFIX; by default a folder with the job's name.
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
    /// A file, folder or `ipfs://` address that each task finds in {shared}; may be given several times.
    #[arg(long, value_name = "PATH")]
    share: Vec<PathBuf>,
    #[command(flatten)]
    gateway: IpfsArgs,
    #[command(flatten)]
    variables: Variables,
    /// The most to spend in all; required. The job pauses there.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT", help_heading = "Price and funds")]
    budget: Option<u128>,
    /// The most machines at a time; 1 by default.
    #[arg(long, value_name = "N", help_heading = "Machine")]
    machines: Option<u32>,
    /// Further runs of a task that fails; 2 by default.
    #[arg(long, value_name = "N", help_heading = "Failures")]
    retries: Option<u8>,
    /// A run fails after this time.
    #[arg(long, value_parser = values::duration, value_name = "DURATION", help_heading = "Failures")]
    timeout: Option<u32>,
    /// A run with a larger output fails; 4GiB by default.
    #[arg(long, value_parser = values::memory, value_name = "SIZE", help_heading = "Failures")]
    max_output: Option<u32>,
    /// The share of tasks that another provider repeats, for example 10%. Their outputs must be equal.
    #[arg(long, value_parser = values::percent, value_name = "PERCENT", help_heading = "Failures")]
    verify: Option<u16>,
    /// Do not start a slow task a second time.
    #[arg(long, help_heading = "Failures")]
    no_duplicates: bool,
    /// Do not pause when ten tasks in a row have failed.
    #[arg(long, help_heading = "Failures")]
    keep_going: bool,
    #[command(flatten)]
    sources: Sources,
    #[command(flatten)]
    machine: MachineArgs,
    /// What the tasks download into each machine.
    #[arg(skip)]
    download_bytes: Option<u64>,
}

/// A job that another command has prepared, with a task for each input.
pub(in super::super) struct Prepared {
    pub(in super::super) name: String,
    pub(in super::super) image: String,
    pub(in super::super) send_images: bool,
    pub(in super::super) command: Vec<String>,
    pub(in super::super) inputs: Vec<PathBuf>,
    pub(in super::super) share: Vec<PathBuf>,
    pub(in super::super) environment: Vec<String>,
    pub(in super::super) download_bytes: Option<u64>,
    pub(in super::super) out: PathBuf,
    pub(in super::super) budget: u128,
    pub(in super::super) machines: u32,
    pub(in super::super) machine: MachineArgs,
}

pub(in super::super) fn random_name() -> anyhow::Result<String> {
    Ok(format!("job-{}", hex::encode(&home::random()?[..3])))
}

/// A lost machine costs a job only its running tasks.
pub(in super::super) fn usual_policy() -> sublet_infra::BidPolicy {
    let mut usual = sublet_infra::BidPolicy::default();
    usual.interruptible = true;
    usual
}

/// The request for a dry run, and what its quote shows.
struct Draft {
    request: JobRequest,
    quote: QuoteInfo,
    packed: Packed,
    input_sizes: Vec<u64>,
    /// For a remote node, which learns no path of this host.
    origin: Option<Origin>,
    image: Option<ImageIdentity>,
    /// Unless the results go to a bucket.
    files: Option<manifest::Files>,
}

impl Start {
    pub(in super::super) fn of(job: Prepared, detach: bool, yes: bool) -> Self {
        let spec = Spec {
            command: job.command,
            name: Some(job.name),
            image: Some(job.image),
            send_images: job.send_images,
            out: Some(job.out),
            share: job.share,
            variables: Variables::of(job.environment),
            budget: Some(job.budget),
            machines: Some(job.machines),
            sources: Sources::of_files(&job.inputs),
            machine: job.machine,
            download_bytes: job.download_bytes,
            ..Spec::parse_from([""])
        };
        Self { file: None, manifest: None, detach, yes, spec }
    }

    pub(in super::super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        let (spec, base) = match &self.file {
            Some(path) => (file::read(path)?, std::path::absolute(path)?.with_file_name("").canonicalize()?),
            None => (self.spec, std::env::current_dir()?),
        };
        let Draft { mut request, quote, packed, input_sizes, origin, image, files } =
            Box::pin(spec.draft(context, client, &base)).await?;
        let mut manifest = None;
        if let Some(path) = &self.manifest {
            manifest = Some((path, begin_manifest(context, path, &mut request, image, files).await?));
        }
        submit(client, &request).await?;
        let mut cheapest = request.machine.clone();
        cheapest.terms.max_rate = quote.cheapest;
        let check = quote::check_renewed(context, client, cheapest).await?;
        print_quote(&request, &quote, &packed, &input_sizes, origin.as_ref())?;
        quote::print_extras(&check);
        let missing = funds::missing(context, client, request.budget.0, check.missing.0).await?;
        context.note_spending();
        confirm(self.yes)?;
        if let Some(origin) = &origin {
            let inputs = origin.inputs()?;
            inputs.send(client).await?;
            request.tasks.iter_mut().for_each(|task| task.upload = inputs.ids.get(&task.name).copied());
        }
        let has_files = spec.image.is_some() || !spec.share.is_empty();
        let upload = if has_files { Some(packed.upload(context, client).await?) } else { None };
        quote::deposit(client, missing).await?;
        request.options.bundle = upload.as_ref().map(|upload| upload.name.clone());
        request.options.dry_run = false;
        origin.iter().try_for_each(|origin| origin.save(&context.home))?;
        wait::follow(context, client, submit(client, &request).await?, self.detach).await?;
        let Some((path, pending)) = manifest else { return Ok(()) };
        // The node may have restarted, on another port.
        pending.write(&context.client()?, &request.name, path).await
    }
}

/// Refuses a manifest that could not be completed, and pins the request to the image that it names.
async fn begin_manifest(
    context: &Context,
    path: &Path,
    request: &mut JobRequest,
    image: Option<ImageIdentity>,
    files: Option<manifest::Files>,
) -> anyhow::Result<manifest::Pending> {
    let files = files.context("--manifest reads the results on this host: name a folder with --out")?;
    let folder = std::path::absolute(path)?.with_file_name("");
    ensure!(!path.is_dir(), "--manifest {} is a folder: name a file", path.display());
    // The job creates the folder of its results.
    let folder = if folder == files.out && !folder.exists() { files.out.with_file_name("") } else { folder };
    sublet_base::os::require_writable(&folder).with_context(|| format!("cannot write {}", path.display()))?;
    ensure!(
        image.is_some() || request.options.image.is_none(),
        "--manifest needs the image's digest, which its registry has not told: pull the image, and add --send-images"
    );
    request.options.image = image.as_ref().map(ImageIdentity::pinned);
    manifest::Pending::new(request, image, files, &context.home).await
}

async fn submit(client: &ApiClient, request: &JobRequest) -> anyhow::Result<JobInfo> {
    match request.options.origin {
        // By that id the node knows a repeated request.
        Some(_) => persist(|| client.launch_uploaded_job(request)).await,
        None => Ok(client.start_job(request).await?),
    }
}

impl Spec {
    fn flags() -> Vec<clap::Id> {
        Self::command().get_arguments().map(|flag| flag.get_id().clone()).collect()
    }

    /// Paths are relative to `base`.
    async fn draft(&self, context: &Context, client: &ApiClient, base: &Path) -> anyhow::Result<Draft> {
        ensure!(!self.command.is_empty(), "name the command after --, as in `-- gzip -c {{in}}`");
        check_split(&self.command)?;
        ensure!(
            !self.out.as_ref().is_some_and(|out| out.starts_with("~")),
            "~ is not expanded here: write the whole path of the results' folder"
        );
        let budget = self.budget.context("a job needs a limit: pass --budget AMOUNT")?;
        ensure!(
            self.image.is_some() || self.machine.machine_image.is_some(),
            "name the tasks' container image with --image, or a machine's image with --machine-image"
        );
        let bucket = self.out.as_deref().map(bucket::named_by).transpose()?.flatten();
        let name = self.name.clone().map_or_else(random_name, Ok)?;
        let (tasks, options) = (self.sources.tasks(base)?, self.options(base)?);
        let images = Images::new(self.machine.offers.platform(), self.send_images);
        let share = self.gateway.fetched(&self.share).await?;
        let shared = Shared::all(&context.home, base, &share)?;
        let bundle = files::bundle_of(&context.home, base, &shared)?;
        let (packed, mut needs, image) = files::with_image(bundle, images, self.image.as_ref()).await?;
        needs.downloads = self.download_bytes.is_some();
        needs.weight_bytes = self.download_bytes.unwrap_or(0);
        let input_sizes = input_sizes(&tasks);
        let largest = input_sizes.iter().copied().max().unwrap_or(0);
        let wanted = self.machine.request(QuoteKind::Job, self.image.is_some(), &needs, largest)?;
        let (bid, quote) = self.machine.bid(context, client, wanted, &needs, (usual_policy(), None)).await?;
        let folder = base.join(self.out.as_deref().unwrap_or(name.as_ref()));
        let out = text_of(&folder)?.to_owned();
        let mut request = JobRequest::new(name, self.command.clone(), tasks, out, Amount(budget), bid);
        request.options = options;
        request.options.shared =
            shared.iter().map(|one| one.record(&folder)).collect::<anyhow::Result<_>>()?;
        let folder = bucket.is_none().then_some(folder);
        let shared = share.iter().map(|path| base.join(path)).collect();
        let files = folder.clone().map(|out| manifest::Files { shared, tasks: request.tasks.clone(), out });
        if let Some((out, login)) = bucket {
            request.out = out;
            request.options.login = Some(login);
        }
        let mut origin = None;
        if context.is_remote() {
            folder.iter().try_for_each(|folder| delivery::check_unused(folder, &request.tasks))?;
            origin = Some(Origin::take_from(&mut request, folder, &context.home)?);
        }
        Ok(Draft { request, quote, packed, input_sizes, origin, image, files })
    }

    fn options(&self, base: &Path) -> anyhow::Result<JobOptions> {
        let mut all = JobOptions::default();
        (all.image, all.environment) = (self.image.clone(), self.variables.resolve(base)?);
        (all.millicpus, all.memory_mib) =
            (self.machine.cpus.map(|cpus| round_up((cpus * 1_000.0).round())), self.machine.memory);
        (all.machines, all.retries, all.timeout, all.max_output_mib) =
            (self.machines, self.retries, self.timeout, self.max_output);
        (all.verify_bps, all.no_duplicates, all.keep_going, all.dry_run) =
            (self.verify.unwrap_or(0), self.no_duplicates, self.keep_going, true);
        Ok(all)
    }
}

pub(super) fn check_split(command: &[String]) -> anyhow::Result<()> {
    ensure!(
        !matches!(command, [line] if line.contains(' ')),
        "no shell splits the command: leave out the quotes, or write sh -c 'SCRIPT' _ ARGUMENTS"
    );
    Ok(())
}

/// A later check reports a file that cannot be read.
fn input_sizes(tasks: &[sublet_api::jobs::TaskRequest]) -> Vec<u64> {
    let paths: BTreeSet<_> = tasks.iter().filter_map(|task| task.input.as_ref()).collect();
    paths.into_iter().map(|path| fs::metadata(path).map_or(0, |file| file.len())).collect()
}

fn print_quote(
    request: &JobRequest,
    quote: &QuoteInfo,
    packed: &Packed,
    input_sizes: &[u64],
    origin: Option<&Origin>,
) -> Result<(), Refused> {
    let JobRequest { name, tasks, out, budget, machine, options, .. } = request;
    if options.verify_bps > 0 && quote.providers < 2 {
        refuse!("--verify needs two providers, and one fits: raise --max-rate, or leave it out");
    }
    let results = match origin.and_then(|origin| origin.out.as_ref()) {
        Some(folder) => format!("results wait on the node until they are fetched into {}", folder.display()),
        None => format!("results go to {out}, while your node runs"),
    };
    note!(
        "{name}: {} task(s) on up to {} machine(s) with at least {}\n{}\n  spends at most {budget}, and pauses there\n  \
         {results}",
        tasks.len(),
        options.machines.unwrap_or(1),
        quote::size(&machine.terms),
        quote::prices(quote)
    );
    if options.verify_bps > 0 {
        note!("  repeats {} % of the tasks at a second provider", f64::from(options.verify_bps) / 100.0);
    }
    if tasks.iter().any(|task| task.input.is_some())
        && !request.command.iter().any(|word| word.contains("{in}"))
    {
        note("  warning: the command does not name its input, which is {in}");
    }
    let inputs = Some(input_sizes).filter(|sizes| !sizes.is_empty());
    let inputs = inputs.map(|sizes| {
        format!("{} input file(s) with {}", sizes.len(), indicatif::HumanBytes(sizes.iter().sum()))
    });
    let sent: Vec<_> = inputs.into_iter().chain(packed.disclosed.iter().cloned()).collect();
    if !sent.is_empty() {
        note!("  providers can read: {}", sent.join(", "));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_boolean_key_of_a_file_means_what_it_says() {
        for is_on in [false, true] {
            let keys = ["interruptible", "no_sublet", "send_images", "no_duplicates", "keep_going"];
            let text = keys.map(|key| format!("{key} = {is_on}\n")).concat();
            let spec: Spec = file::parse(&format!("{text}image = 'a'\ncommand = ['true']")).unwrap();
            let mut usual = sublet_infra::BidPolicy::default();
            usual.interruptible = !is_on;
            let policy = spec.machine.offers.policy(usual);
            assert_eq!(
                [
                    policy.interruptible,
                    policy.no_sublet,
                    spec.send_images,
                    spec.no_duplicates,
                    spec.keep_going
                ],
                [is_on; 5]
            );
        }
    }
}
