//! Which token a home's amounts are written in: that of its deployment file, which the configuration names among keys
//! that hold amounts themselves.

use sublet_base::home::Home;
use sublet_base::text_file;
use sublet_chain::Deployment;
use toml::{Table, Value};

use super::{Config, Override, chain::default_deployment};

impl Config {
    /// From now on, this process writes and reads amounts in the token of the home's market. Where there is no home,
    /// nothing changes.
    pub fn adopt_token(home: &Home) {
        if let Ok(text) = text_file::read(&home.config(), text_file::USUAL_LIMIT) {
            adopt(home, &text, &Override::from_environment(std::env::vars()));
        }
    }
}

/// Adopts the token of the market that `text`, the configuration of `home`, leads to. What does not read changes
/// nothing: whoever needs it says what is wrong.
pub(super) fn adopt(home: &Home, text: &str, overrides: &[Override]) {
    let Ok(mut table) = toml::from_str::<Table>(text) else { return };
    for one in overrides {
        let _ = one.apply(&mut table);
    }
    let named = table.get("chain").and_then(|chain| chain.get("deployment")).and_then(Value::as_str);
    let file = home.path().join(named.map_or_else(default_deployment, Into::into));
    if let Ok(deployment) = Deployment::read(&file) {
        deployment.unit().adopt();
    }
}
