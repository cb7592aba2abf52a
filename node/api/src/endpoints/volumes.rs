//! Endpoints for volumes.

use super::declare::endpoints;
use crate::{
    types::OfferInfo,
    volumes::{VolumeExport, VolumeInfo, VolumeRequest, VolumeSettings},
};

endpoints! {
    /// The offers of storage, the cheapest first
    /// - response: list of Offer, whose unit is one GiB
    /// - command: `sublet offer list --storage`
    storage_offers(): GET "/v1/storage/offers", needs Read => Json Vec<OfferInfo>;

    /// Volumes
    /// - response: list of Volume: `{"name","state","lease","machine","path","repository","settings","backups","backup_age",
    ///   "behind","pending","problem","check_problem","storage"}`
    /// - command: `sublet volume list`
    volumes(): GET "/v1/volumes", needs Read => Json Vec<VolumeInfo>;

    /// Create a volume, or adopt the backups that its target has
    /// - request: `{"name":"data","settings":{"target":"/backups","every":300}}`
    /// - response: the Volume
    /// - command: `sublet volume create`
    create_volume(): POST "/v1/volumes", needs Wallet, body VolumeRequest => Json VolumeInfo;

    /// A volume
    /// - response: Volume
    /// - command: `sublet volume show`
    volume(name: &str): GET "/v1/volumes/{name}", needs Read => Json VolumeInfo;

    /// Change a volume's settings
    /// - request: `{"every":60,"keep_daily":30}`
    /// - response: the Volume
    /// - command: `sublet volume set`
    change_volume(name: &str): POST "/v1/volumes/{name}/settings", needs Wallet, body VolumeSettings => Json VolumeInfo;

    /// Begin a backup now
    /// - response: the Volume, which is `pending` until the attempt has ended
    /// - command: `sublet volume backup`
    back_up_volume(name: &str): POST "/v1/volumes/{name}/backups", needs Trade => Json VolumeInfo;

    /// Choose the backup that the volume's next machine starts from
    /// - response: the Volume
    /// - command: `sublet volume restore`
    restore_volume(name: &str, backup: &str): POST "/v1/volumes/{name}/backups/{backup}/restore", needs Trade => Json VolumeInfo;

    /// Begin to read all of a volume's backups, and to delete unused data
    /// - response: the Volume, which is `pending` until the check has ended
    /// - command: `sublet volume check`
    check_volume(name: &str): POST "/v1/volumes/{name}/check", needs Trade => Json VolumeInfo;

    /// Let a closing lease end without the volume's last backup
    /// - response: the Volume
    /// - command: `sublet volume detach`
    detach_volume(name: &str): POST "/v1/volumes/{name}/detach", needs Trade => Json VolumeInfo;

    /// A volume's repository and key, for stock restic
    /// - response: `{"environment":{"RESTIC_REPOSITORY","RESTIC_PASSWORD"}}`
    /// - command: `sublet volume export`
    export_volume(name: &str): POST "/v1/volumes/{name}/export", needs Wallet => Json VolumeExport;

    /// Remove a volume from the node, and leave its backups in the target
    /// - response: the Volume as it was
    /// - command: `sublet volume delete --keep-backups`
    forget_volume(name: &str): POST "/v1/volumes/{name}/forget", needs Wallet => Json VolumeInfo;

    /// Delete a volume with all its backups
    /// - response: the Volume as it was
    /// - command: `sublet volume delete`
    delete_volume(name: &str): DELETE "/v1/volumes/{name}", needs Wallet => Json VolumeInfo;
}
