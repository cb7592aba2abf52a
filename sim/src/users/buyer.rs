//! What a buyer can order.

use std::rc::Rc;

use alloy::primitives::B256;
use serde_json::{Value, json};

use super::{act, merged, unit};
use crate::{
    history::{self, short},
    node::Node,
    world::{RATE, TOKEN, World},
};

/// A user who rents machines.
pub struct Buyer<'a> {
    /// The user's node.
    pub node: Rc<Node>,
    pub(super) world: &'a World,
}

impl World {
    /// Adds a buyer. `settings` continue the `[chain]` section of its node.toml.
    pub async fn buyer(&self, name: &str, settings: &str) -> anyhow::Result<Buyer<'_>> {
        Ok(Buyer { node: self.node(name, settings, 500).await?, world: self })
    }
}

fn amount(value: &Value) -> i128 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

impl Buyer<'_> {
    /// Creates a volume on rented storage, which is paid an hour ahead.
    pub async fn create_on_market(&self, name: &str, copies: u64) -> anyhow::Result<Value> {
        let settings = json!({ "target": "market", "copies": copies, "max_price": (RATE / 1_000).to_string(), "prepay": 3_600, "every": 120 });
        act(
            &self.node,
            "volume",
            name,
            self.node.post("volumes", json!({ "name": name, "settings": settings })),
        )
        .await
    }

    /// The node's quote for one unit for ten minutes, unless `options` replace fields of the request.
    pub async fn quote(&self, options: &Value) -> anyhow::Result<Value> {
        let usual = json!({ "image": "tiny", "unit": unit(), "duration": 600 });
        self.node.post("quotes", merged(usual, options)).await
    }

    /// Rents at the quoted price limit and bond. If nothing fits now, or a reservation pays, it bids as [`Self::rent`] does.
    pub async fn rent_as_quoted(&self, name: &str, mut options: Value) -> anyhow::Result<B256> {
        let mut request = json!({ "units": 1, "providers": options.get("provider").map(|only| [only]) });
        for field in ["image", "traits", "duration", "max_rate", "require", "interruptible"] {
            if let Some(value) = options.get(field) {
                request[field] = value.clone();
            }
        }
        let quote = self.quote(&request).await?;
        if quote["refusal"].is_null() && options["reservation"].is_null() {
            for field in ["max_rate", "min_bond"] {
                options[field] = quote["terms"][field].clone();
            }
        }
        self.rent(name, options).await
    }

    /// Bids for one unit for ten minutes, unless `options` replace fields of the request.
    pub async fn rent(&self, name: &str, options: Value) -> anyhow::Result<B256> {
        let usual = json!({
            "name": name, "image": "tiny", "unit": unit(), "units": 1, "traits": [], "min_points": 0,
            "max_rate": RATE.to_string(), "duration": 600, "valid_for": 120, "ssh_authorized_keys": [self.node.ssh_key],
        });
        let bid = act(
            &self.node,
            "rent",
            format!("{name} {options}"),
            self.node.post("bids", merged(usual, &options)),
        )
        .await?;
        let id = serde_json::from_value(bid["id"].clone())?;
        history::note(&self.node.host.name, format!("{} is the bid for {name}", short(id)));
        let seconds = i128::from(bid["duration"].as_u64().unwrap_or(0));
        let mut model = self.world.model();
        let wishes = model.lease(id);
        (wishes.name, wishes.quote) =
            (name.to_owned(), Some(amount(&bid["max_rate"]) * seconds + amount(&options["top_up_budget"])));
        Ok(id)
    }

    /// Posts to a route of a lease, such as `migrate`.
    pub async fn order(&self, lease: B256, route: &str, body: Value) -> anyhow::Result<Value> {
        let name = self.world.model().lease(lease).name.clone();
        match route {
            "close" | "reject" => {
                self.world.model().release(lease);
                // A selfish buyer can always burn the bond, at its own cost.
                self.world.model().lease(lease).sabotaged |= route == "reject";
            }
            "top-up" => {
                let rate = self.node.get::<Value>(&format!("leases/{lease}")).await?["rate"].take();
                let more = amount(&rate) * i128::from(body["seconds"].as_u64().unwrap_or(0));
                self.world.model().lease(lease).quote.iter_mut().for_each(|quote| *quote += more);
            }
            "power" if body["power"] == "stop" => _ = self.world.model().stopped.insert(name.clone()),
            "revive" => self.world.model().lease(lease).revived = true,
            _ => {}
        }
        let (starts, about) = (body["power"] == "start", format!("{} ({name}) {body}", short(lease)));
        let answer =
            act(&self.node, route, about, self.node.post(&format!("leases/{lease}/{route}"), body)).await?;
        if starts {
            self.world.model().stopped.remove(&name);
        }
        Ok(answer)
    }

    /// Limits a day's spending to so many tokens.
    pub async fn set_budget(&self, tokens: u64) -> anyhow::Result<()> {
        let amount = u128::from(tokens) * TOKEN;
        act(&self.node, "budget", tokens, self.node.post("budget", json!({ "per_day": amount.to_string() })))
            .await?;
        self.world.model().account(self.node.address).budget_per_day = Some(amount.try_into()?);
        Ok(())
    }
}
