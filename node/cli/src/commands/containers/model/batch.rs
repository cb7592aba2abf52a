//! `sublet model batch`: a job whose tasks each start the engine, and answer a part of the prompts.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use sublet_api::client::ApiClient;
use sublet_infra::{
    inference::{Model, WEIGHTS_SCRIPT, batch_requests},
    quote::QuoteKind,
};
use sublet_market::function::CONCURRENCY;

use super::{
    machine::{Choice, EngineArgs},
    text,
};
use crate::{
    commands::containers::{
        job::start::{self, Prepared, Start},
        terms::Needs,
    },
    context::Context,
    errors::{Refused, refuse},
    offline::weights::{self, Weights},
    output::note,
    values::{self, read_text, text_of},
};

/// What requests call the model.
const NAME: &str = "model";
const MAX_PROMPTS_BYTES: usize = 512 << 20;
/// Each task loads the model anew, and one that is interrupted begins again.
const MAX_PROMPTS_PER_TASK: usize = 1_000;

#[derive(Debug, Args)]
pub(crate) struct Batch {
    #[command(flatten)]
    engine: EngineArgs,
    /// A prompt on each line. If its name ends in .jsonl, a request in OpenAI's batch format on each.
    #[arg(value_name = "PROMPTS", help_heading = "Arguments")]
    prompts: PathBuf,
    /// Further arguments for the engine.
    #[arg(last = true, value_name = "ARGUMENTS", help_heading = "Arguments")]
    arguments: Vec<String>,
    /// What the job is called; by default a random name.
    #[arg(long, value_name = "NAME", help_heading = "Options")]
    name: Option<String>,
    /// The folder for the answers; by default one with the job's name. FOLDER.tasks gets the job's inputs.
    #[arg(long, value_name = "FOLDER", help_heading = "Options")]
    out: Option<PathBuf>,
    /// Do not wait for its end.
    #[arg(long, short, help_heading = "Options")]
    detach: bool,
    /// Skip the confirmation.
    #[arg(long, short, help_heading = "Options")]
    yes: bool,
    /// The most to spend in all. The job pauses there.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT", help_heading = "Price and funds")]
    budget: u128,
    /// The most machines at a time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..), value_name = "N", help_heading = "Machine")]
    machines: u32,
    /// Requests at a time in one machine; by default 4 with llama.cpp, and 32 with vLLM.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=i64::from(*CONCURRENCY.end())))]
    #[arg(value_name = "N", help_heading = "Machine")]
    concurrency: Option<u32>,
}

impl Batch {
    pub(super) async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        let text = read_text(&self.prompts, MAX_PROMPTS_BYTES)?;
        let weights = Weights::read(&self.engine.source).await?;
        let model = &weights.model;
        let is_json = self.prompts.extension().is_some_and(|it| it.eq_ignore_ascii_case("jsonl"));
        let requests = batch_requests(&text, is_json, NAME, model.shape.is_embedding)
            .map_err(|why| Refused(format!("{}: {why}", self.prompts.display())))?;
        let tokens = model.check(self.engine.context_length).map_err(|why| Refused(why.to_string()))?;
        let sizes = (tokens, self.concurrency.unwrap_or(model.engine().usual_slots()));
        let choice = self.engine.choose(client, &weights, sizes, (&start::usual_policy(), None)).await?;

        let name = self.name.clone().map_or_else(start::random_name, Ok)?;
        let out = std::path::absolute(self.out.as_deref().unwrap_or(name.as_ref()))?;
        let mut folder = out.components().as_path().as_os_str().to_owned();
        folder.push(".tasks");
        let folder = PathBuf::from(folder);
        if folder.exists() {
            refuse!(
                "{} exists, with the inputs of another batch: remove it, or choose another --out",
                folder.display()
            );
        }
        note!("{} prompt(s); {}", requests.len(), text::summary(model, tokens));
        let job = async {
            let inputs = self.write_inputs(&folder, &requests)?;
            let share = write_engine(&folder, &weights, &choice).await?;
            let command = self.command(model, sizes, &choice)?;
            let token = weights::token().filter(|_| model.is_gated && choice.downloads);
            token
                .iter()
                .for_each(|_| note("providers can read your Hugging Face token; --send-weights avoids that"));
            let prepared = Prepared {
                name: name.clone(),
                image: choice.image.clone(),
                send_images: self.engine.send_images,
                command,
                inputs,
                share,
                environment: token.map(|token| format!("{}={token}", weights::TOKEN)).into_iter().collect(),
                download_bytes: choice.downloads.then(|| model.bytes()),
                out,
                budget: self.budget,
                machines: self.machines,
                machine: choice.machine.clone(),
            };
            Box::pin(Start::of(prepared, self.detach, self.yes).run(context, client)).await
        };
        let ended = job.await;
        // A job reads its inputs until it is done, and `job retry` reads them again.
        let is_needed = match &ended {
            Ok(()) => self.detach,
            Err(_) => !client.jobs().await.is_ok_and(|all| all.iter().all(|it| it.name != name)),
        };
        if !is_needed && folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        ended
    }

    /// Splits the requests among the tasks, and returns their files.
    fn write_inputs(&self, folder: &Path, requests: &[String]) -> anyhow::Result<Vec<PathBuf>> {
        fs::create_dir_all(folder).with_context(|| format!("cannot write in {}", folder.display()))?;
        let size = requests.len().div_ceil(self.machines.try_into()?).min(MAX_PROMPTS_PER_TASK);
        let write = |(number, part): (u32, &[String])| {
            let path = folder.join(format!("{number:05}.tsv"));
            fs::write(&path, part.concat()).map(|()| path)
        };
        Ok((1..).zip(requests.chunks(size)).map(write).collect::<Result<_, _>>()?)
    }

    fn command(&self, model: &Model, sizes: (u32, u32), choice: &Choice) -> anyhow::Result<Vec<String>> {
        let size = choice.machine.request(QuoteKind::Job, true, &Needs::default(), 0)?.unit;
        let task = ["sh", "{shared}/engine/run.sh", "{in}", "{out}.jsonl", &sizes.1.to_string(), "sh"]
            .map(String::from);
        let engine = model.command(NAME, "/job/cache/model", sizes, &size);
        // The task may have the machine's network, and its engine has no key.
        let engine = engine.into_iter().map(|word| word.replace("0.0.0.0", "127.0.0.1"));
        Ok(task.into_iter().chain(engine).chain(self.arguments.iter().cloned()).collect())
    }
}

/// Writes the task's script and its list of weights, and returns all that the tasks share.
async fn write_engine(folder: &Path, weights: &Weights, choice: &Choice) -> anyhow::Result<Vec<PathBuf>> {
    let engine = folder.join("engine");
    fs::create_dir(&engine)?;
    let mut share = if choice.downloads { Vec::new() } else { weights.here(folder).await? };
    let mut sent = String::new();
    for (file, path) in weights.model.files.iter().zip(&share) {
        sent += &format!("{}\t{}\n", file.name, text_of(path.file_name().unwrap_or_default().as_ref())?);
    }
    fs::write(engine.join("sent"), sent)?;
    fs::write(engine.join("weights"), weights.model.listing())?;
    fs::write(engine.join("run.sh"), [WEIGHTS_SCRIPT, include_str!("batch.sh")].concat())?;
    share.push(engine);
    Ok(share)
}
