//! What each machine of a deployment or a specification is. Its parts are checked by the code that checks those of a single bid.

use std::collections::{BTreeMap, BTreeSet};

use sublet_market::{
    Resources, Traits,
    bounds::parse_port,
    limits::{MAX_PORTS, MAX_SSH_KEYS, MAX_VARIABLES, SSH_PORT},
    login_keys,
    manifest::{check_environment, check_image, image_id},
};

use super::{
    capabilities::Os,
    fields::{Fields, entries},
    values::Values,
};
use crate::{
    DocumentError, Text,
    expression::NO_TEXT,
    model::Machine,
    text::Piece,
    user_data,
    yaml::{Node, Style},
};

const DEFAULT_IMAGE: &str = "tiny";
const DEBIAN: &str = "debian-12";

pub(crate) fn read_machine(
    values: &Values<'_>,
    properties: &mut Fields<'_>,
    unit: Resources,
    os: Option<&Os>,
) -> Machine {
    let findings = values.scope.findings;
    let named = properties
        .read("image", |node| values.parse(node, |text| check_image(text).map(|()| text.to_owned())));
    let image = image_for(values, named, os);
    let user_data = properties.read("user_data", |node| {
        if image_id(&image) == DEFAULT_IMAGE {
            findings.warn(
                node.error(format!("the image {DEFAULT_IMAGE} runs no user data: add image: {DEBIAN}")),
            );
        }
        read_user_data(values, node)
    });
    let environment =
        properties.read("environment", |node| read_environment(values, node)).unwrap_or_default();
    let (ports, udp_ports) = properties.read("ports", |node| read_ports(values, node)).unwrap_or_default();
    let ssh_keys = properties.read("ssh_keys", |node| read_keys(values, node)).unwrap_or_default();
    let architecture = os.and_then(|os| os.architecture).map(|name| format!("arch={name}"));
    let with = |traits: Vec<String>| Traits::new(traits.into_iter().chain(architecture.clone()));
    let traits = properties.read("traits", |node| {
        with(values.list(node, "traits", |node| read_trait(values, node))?)
            .map_err(|error| node.error(error.to_string()))
    });
    let traits = traits.or_else(|| with(Vec::new()).ok()).unwrap_or_default();
    Machine { unit, image, traits, user_data, environment, ports, udp_ports, ssh_keys }
}

/// The image that is named, or else the one that `os` means. Warns where the two do not look alike.
fn image_for(values: &Values<'_>, named: Option<String>, os: Option<&Os>) -> String {
    let Some(Os { at, distribution, version, .. }) = os else {
        return named.unwrap_or_else(|| DEFAULT_IMAGE.to_owned());
    };
    let wanted: Vec<&str> = distribution.iter().chain(version).map(String::as_str).collect();
    let is_debian = distribution.as_deref() == Some("debian");
    let image = named.unwrap_or_else(|| if is_debian { DEBIAN } else { DEFAULT_IMAGE }.to_owned());
    if !wanted.iter().all(|word| image.contains(word)) {
        values.scope.findings.warn(DocumentError::at(
            *at,
            format!(
                "os asks for {}, but the machine boots {image}: name another in the property image",
                wanted.join(" ")
            ),
        ));
    }
    image
}

fn read_trait(values: &Values<'_>, node: &Node) -> Result<String, DocumentError> {
    values.plain(node).map_err(|error| match error.text.as_str() {
        NO_TEXT => node.error("write a trait as key=value, such as region=eu"),
        _ => error,
    })
}

fn read_environment(values: &Values<'_>, node: &Node) -> Result<BTreeMap<String, Text>, DocumentError> {
    let map = values.scope.value(node, values.own)?;
    let all = entries(&map, "environment")?;
    if all.len() > MAX_VARIABLES {
        return Err(
            node.error(format!("there are more than {MAX_VARIABLES} variables: let user data write a file"))
        );
    }
    let one = |(name, value): (&str, &Node)| {
        let text = values.scope.text(value, values.own)?;
        check_environment(&[(name.to_owned(), text.known_part())].into()).map_err(|_| {
            value
                .error(format!("{name} cannot be a variable: its name has A-Z a-z 0-9 _, its value one line"))
        })?;
        Ok((name.to_owned(), text))
    };
    Ok(all.into_iter().filter_map(|entry| values.scope.findings.keep(one(entry))).collect())
}

fn read_user_data(values: &Values<'_>, node: &Node) -> Result<Text, DocumentError> {
    let findings = values.scope.findings;
    let joined = match values.scope.value(node, values.own)?.style {
        Style::Folded => Some("`>` joins these lines into one, so nothing would run: write | for >"),
        Style::Joined => Some("quotes join these lines into one, so nothing would run: write them below `|`"),
        Style::Usual | Style::Blank => None,
    };
    joined.into_iter().for_each(|why| findings.new_error(node.error(why)));
    let mut text = values.scope.text(node, values.own)?;
    let start =
        if matches!(text.0.first(), Some(Piece::Plain(_))) { text.known_part() } else { String::new() };
    match user_data::check(&start) {
        Err(error @ user_data::UserDataError::UnknownKind) if start.starts_with('#') => {
            findings.new_error(node.error(error.to_string()));
        }
        Err(error) => return Err(node.error(error.to_string())),
        // A worker's text is the same at every host, whatever its release.
        Ok(checked) if text.plain().is_some() && !findings.is_published() => {
            user_data::doubt(&checked).into_iter().for_each(|doubt| findings.warn(node.error(doubt)));
            text = checked.as_str().into();
        }
        Ok(_) => {}
    }
    Ok(text)
}

fn read_keys(values: &Values<'_>, node: &Node) -> Result<Vec<String>, DocumentError> {
    let keys = values.list(node, "ssh_keys", |node| {
        let key = values.plain(node)?;
        let key = key.trim_end_matches('\n');
        if key.contains('\n') && !key.starts_with('-') {
            return Err(
                node.error("there are several lines here: give each key an item of its own, on one line")
            );
        }
        if key.trim().is_empty() || key.contains(char::is_control) {
            return Err(node.error("this is no ssh key: paste one line of a .pub file"));
        }
        if let Err(error) = login_keys::check(key) {
            values.scope.findings.new_error(node.error(error.to_string()));
        }
        Ok(key.to_owned())
    })?;
    // The buyer's node adds its own.
    if keys.len() >= MAX_SSH_KEYS {
        let most = MAX_SSH_KEYS.saturating_sub(1);
        return Err(node.error(format!("there are {} ssh keys, at most {most} are possible", keys.len())));
    }
    Ok(keys)
}

fn read_ports(values: &Values<'_>, node: &Node) -> Result<(Vec<u16>, Vec<u16>), DocumentError> {
    by_protocol(node, values.list(node, "ports", |port| values.parse(port, parse_port))?)
}

/// Opens more ports of the machine that `node` describes.
pub(super) fn open_ports(
    machine: &mut Machine,
    node: &Node,
    more: BTreeSet<(u16, bool)>,
) -> Result<(), DocumentError> {
    let tcp = machine.ports.iter().map(|port| (*port, false));
    let udp = machine.udp_ports.iter().map(|port| (*port, true));
    let all = tcp.chain(udp).chain(more).collect();
    (machine.ports, machine.udp_ports) = by_protocol(node, all)?;
    Ok(())
}

/// TCP and UDP ports, ascending, without that of ssh, which is always open.
fn by_protocol(node: &Node, all: Vec<(u16, bool)>) -> Result<(Vec<u16>, Vec<u16>), DocumentError> {
    let all: BTreeSet<(u16, bool)> = all.into_iter().filter(|port| *port != (SSH_PORT, false)).collect();
    if all.len() >= MAX_PORTS {
        let most = MAX_PORTS.saturating_sub(1);
        return Err(node.error(format!("there are {} ports, at most {most} are possible", all.len())));
    }
    let of =
        |wanted: bool| all.iter().filter(|(_, is_udp)| *is_udp == wanted).map(|(port, _)| *port).collect();
    Ok((of(false), of(true)))
}
