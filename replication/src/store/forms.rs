//! What nodes of the release before read and write: see [`crate::forms`].

use std::path::Path;

use meridian_storage::Space;

use super::admin::{AdminReply, AdminRequest};
use super::codec::{AdminCommand, MembershipChange, Packet, PacketBody};
use super::layout::{Applied, ReplicaRecord, StoreIdent};
use super::merge::Stage;
use super::snapshot::{Mark, SnapshotMessage};
use crate::api::ReplicaRole;
use crate::forms::Shapes;
use crate::liveness::LivenessMessage;
use crate::load_pattern::LoadPattern;

#[test]
fn the_release_before_reads_messages_entries_and_stored_state() {
    Shapes::new()
        .with::<LivenessMessage>()
        .with::<Packet>()
        .with::<PacketBody>()
        .with::<SnapshotMessage>()
        .with::<Space>()
        .with::<AdminRequest>()
        .with::<AdminReply>()
        .with::<AdminCommand>()
        .with::<Stage>()
        .with::<MembershipChange>()
        .with::<ReplicaRole>()
        .with::<LoadPattern>()
        .with::<StoreIdent>()
        .with::<ReplicaRecord>()
        .with::<Applied>()
        .with::<Mark>()
        .check(Path::new("src/store/forms.txt"));
}
