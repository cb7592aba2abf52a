//! Language models as they are served: their files, the machine that they need, and the command of their engine.
//!
//! llama.cpp serves GGUF files, and vLLM serves safetensors. See docs/design/models.md.

mod engine;
pub mod gguf;
mod prompts;
mod shape;
mod sizing;
mod source;

use serde::{Deserialize, Serialize};

pub use self::{
    engine::{Engine, PORT},
    prompts::{PromptError, batch_requests},
    shape::Shape,
    sizing::Placement,
    source::{HubModel, Listed, gguf_parts},
};

/// Shards of one model. The largest public ones have about 160.
const MAX_FILES: usize = 512;
/// The context of a request unless its owner sets one, tokens. Many models allow a million, whose cache fits no machine.
const USUAL_CONTEXT: u32 = 8_192;
/// The shortest context that is of use.
const MIN_CONTEXT: u32 = 16;

/// Why a model cannot be served.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ModelError {
    /// The text names no repository.
    #[error(
        "{0:?} is no model: write hf.co/OWNER/REPO, with :Q4_K_M for a quantization, or name a .gguf file"
    )]
    Source(String),
    /// The repository lacks the quantization, or has several files with it.
    #[error(
        "the repository has no single GGUF file of {wanted}: end its name with a colon and one of {known}"
    )]
    Quantization {
        /// What was asked for.
        wanted: String,
        /// What there is.
        known: String,
    },
    /// A quantization was asked of safetensors.
    #[error(
        "the repository has no GGUF files: leave out :{0}, or choose a repository whose name ends in -GGUF"
    )]
    NoGguf(String),
    /// The repository has neither format.
    #[error("the repository has neither GGUF files nor safetensors with a config.json: choose another")]
    NoWeights,
    /// A part of a split file is missing.
    #[error("the model lacks its part {0}: get all of its files")]
    Part(String),
    /// The file is no GGUF of version 2 or 3, or is cut off.
    #[error("it is no whole GGUF file of version 2 or 3: download or convert it again")]
    Header,
    /// The metadata lacks a number.
    #[error("its metadata has no {0}, so it is no language model that can be sized: choose another")]
    Lacks(&'static str),
    /// The context is beyond the model's.
    #[error("--context-length must be from {MIN_CONTEXT} to {0} tokens for this model")]
    Context(u32),
    /// The list of files is malformed.
    #[error(
        "a model has 1 to {MAX_FILES} files, each with a plain name of its own, a SHA-256 and any http(s) address"
    )]
    Files,
}

/// One file of a model.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ModelFile {
    /// Its name beside the others.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// In lower-case hexadecimal. A machine serves no other content.
    pub sha256: String,
    /// Where a machine downloads it, unless its bundle has it.
    pub url: Option<String>,
}

/// A model, pinned by the hashes of its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Model {
    /// Where it is from, for people.
    pub source: String,
    /// Its GGUF parts in order, or its safetensors with their configuration.
    pub files: Vec<ModelFile>,
    /// What its metadata says.
    pub shape: Shape,
    /// Whether its download needs the variable `HF_TOKEN`.
    pub is_gated: bool,
}

impl ModelFile {
    /// A file that a bundle brings, or that is downloaded from `url`.
    #[must_use]
    pub fn new(name: String, bytes: u64, sha256: String, url: Option<String>) -> Self {
        Self { name, bytes, sha256, url }
    }

    /// Its fields become words of a shell script's input.
    fn is_valid(&self) -> bool {
        let is_url = |url: &String| {
            ["https://", "http://"].iter().any(|scheme| url.starts_with(scheme))
                && url.bytes().all(|byte| byte.is_ascii_graphic())
        };
        is_plain(&self.name)
            && self.sha256.len() == 64
            && self.sha256.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
            && self.url.as_ref().is_none_or(is_url)
    }
}

/// Whether a name needs no escaping in a path, an address or a command.
fn is_plain(name: &str) -> bool {
    name.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

impl Model {
    /// A model that anybody may download.
    #[must_use]
    pub fn new(source: String, files: Vec<ModelFile>, shape: Shape) -> Self {
        Self { source, files, shape, is_gated: false }
    }

    /// The size of all files.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).fold(0, u64::saturating_add)
    }

    /// The engine that reads its format.
    #[must_use]
    pub fn engine(&self) -> Engine {
        let is_gguf = self.files.first().is_some_and(|file| source::is_gguf(&file.name));
        if is_gguf { Engine::LlamaCpp } else { Engine::Vllm }
    }

    /// Checks its files, and returns the tokens of a request's context: those `wanted`, or else the usual number.
    ///
    /// # Errors
    /// A file is malformed, or the model has no such context.
    pub fn check(&self, wanted: Option<u32>) -> Result<u32, ModelError> {
        let names: std::collections::BTreeSet<&str> =
            self.files.iter().map(|file| file.name.as_str()).collect();
        if !(1..=MAX_FILES).contains(&names.len())
            || names.len() < self.files.len()
            || !self.files.iter().all(ModelFile::is_valid)
        {
            return Err(ModelError::Files);
        }
        let max = self.shape.max_context;
        let context = wanted.unwrap_or(max.min(USUAL_CONTEXT));
        if (MIN_CONTEXT..=max).contains(&context) { Ok(context) } else { Err(ModelError::Context(max)) }
    }

    /// The input of `weights.sh`: a line with the hash, the name and any address of each file.
    #[must_use]
    pub fn listing(&self) -> String {
        let line = |ModelFile { sha256, name, url, .. }: &ModelFile| {
            format!("{sha256} {name} {}\n", url.as_deref().unwrap_or_default())
        };
        self.files.iter().map(line).collect()
    }
}

/// The shell function `fetch_weights CACHE FOLDER`, which reads [`Model::listing`].
pub const WEIGHTS_SCRIPT: &str = include_str!("weights.sh");

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Llama 3.1 8B, with weights of so many GiB.
    pub(crate) fn llama(name: &str, gib: u64) -> Model {
        let file = ModelFile::new(name.into(), gib << 30, "a".repeat(64), Some("https://hub.test/f".into()));
        let shape = Shape { max_context: 131_072, cache_bytes_per_token: 131_072, is_embedding: false };
        Model::new("hf.co/a/b".into(), vec![file], shape)
    }

    #[test]
    fn nothing_of_a_file_can_leave_its_word_or_its_folder() {
        let changed = |change: fn(&mut ModelFile)| {
            let mut model = llama("model.gguf", 1);
            change(&mut model.files[0]);
            model.check(None)
        };
        assert_eq!(changed(|_| ()), Ok(8_192));
        let changes: [fn(&mut ModelFile); 6] = [
            |it| it.name = "../x".into(),
            |it| it.name = "-rf".into(),
            |it| it.name = "a b".into(),
            |it| it.sha256 = "A".repeat(64),
            |it| it.url = Some("file:///etc/shadow".into()),
            |it| it.url = Some("https://a/\nb".into()),
        ];
        assert!(changes.into_iter().all(|change| changed(change) == Err(ModelError::Files)));
        assert_eq!(llama("a.gguf", 1).check(Some(131_073)), Err(ModelError::Context(131_072)));
    }
}
