//! Checks before a decommission that the remaining nodes can hold as many replicas, in places that are as good.

use super::{Candidate, Policy, ideal};
use crate::api::NodeId;
use crate::node_status::{Duty, Health};
use crate::span_config::{Share, SpanConfig, Wishes};

/// Whether ranges could have as many replicas, in as good places, without `leaving`. `Err` says what they would lack.
pub fn can_spare(nodes: &[Candidate], leaving: &[NodeId], policy: &Policy, wishes: &Wishes) -> Result<(), String> {
    let sound = |node: &&Candidate| node.health != Health::Dead && node.duty != Duty::Leaving;
    let fresh = |node: &Candidate| Candidate { health: Health::Live, duty: Duty::Serving, ..node.clone() };
    // Those that leave count as sound before: what they held is to be as safe afterwards, even if they are dead.
    let before: Vec<Candidate> = nodes.iter().filter(|node| leaving.contains(&node.id) || sound(node)).map(fresh).collect();
    let after: Vec<Candidate> = before.iter().filter(|node| !leaving.contains(&node.id)).cloned().collect();
    let mut looked: Vec<&SpanConfig> = Vec::new();
    for wish in std::iter::once(wishes.default_zone()).chain(wishes.all().map(|(_, wish)| wish)) {
        if looked.iter().any(|other| other.wants_as(wish)) {
            continue;
        }
        looked.push(wish);
        let (voters, others, misfit) = ideal(&before, policy, wish);
        let (voters_left, others_left, misfit_left) = ideal(&after, policy, wish);
        let (places, rest) = (places(wish), after.len());
        if voters_left + others_left < voters + others {
            let whose = if places.is_empty() { "each range".into() } else { format!("a range that is wanted at {places}") };
            let are = voters + others;
            return Err(format!("the nodes that are left ({rest}) cannot hold the {are} replicas of {whose}: add a node first"));
        }
        if misfit_left > misfit {
            return Err(format!(
                "too few of the nodes that are left ({rest}) meet {places}, where a table wants its replicas: add a node there first"
            ));
        }
    }
    Ok(())
}

/// Where a table wants replicas, in words; nothing, if it does not say.
fn places(wish: &SpanConfig) -> String {
    let words = |share: &Share| share.constraints.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    wish.voters_placed.iter().chain(&wish.placed).map(words).collect::<Vec<_>>().join(" and ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Locality;
    use crate::node_status::NodeLoad;
    use crate::span_config::{Constraint, span_config_key};

    fn node(id: u32, region: &str, health: Health) -> Candidate {
        let locality = Locality(vec![("region".into(), region.into())]);
        Candidate { id: NodeId(id), locality, health, load: NodeLoad::default(), requests: 0, duty: Duty::Serving }
    }

    #[test]
    fn a_node_can_go_if_the_others_can_hold_what_it_has() {
        let (live, dead) = (Health::Live, Health::Dead);
        let three = [node(1, "a", live), node(2, "b", live), node(3, "c", live)];
        let spare = |nodes: &[Candidate], id: u32| can_spare(nodes, &[NodeId(id)], &Policy::default(), &Wishes::default());
        let why = "the nodes that are left (2) cannot hold the 3 replicas of each range: add a node first";
        assert_eq!(spare(&three, 3), Err(why.into()));
        assert_eq!(spare(&three[..2], 2), Ok(()), "two nodes hold no more than one does");
        let mut four = [&three[..], &[node(4, "c", live)]].concat();
        assert_eq!(spare(&four, 3), Ok(()));
        four[3].health = dead;
        assert_eq!(spare(&four, 4), Ok(()));
        assert_eq!(spare(&four, 3), Err(why.into()), "the fourth is no help");
    }

    #[test]
    fn a_node_stays_where_a_table_wants_it() {
        let live = Health::Live;
        let nodes = [node(1, "a", live), node(2, "a", live), node(3, "a", live), node(4, "b", live), node(5, "b", live)];
        let voters_placed = vec![Share { replicas: 0, constraints: vec![Constraint::region("a")] }];
        let config = SpanConfig { end: b"z".to_vec(), voters_placed, ..SpanConfig::default() };
        let wishes = Wishes::of_rows(&[(span_config_key(b"a"), config.to_stored())]);
        let spare = |id: u32| can_spare(&nodes, &[NodeId(id)], &Policy::default(), &wishes);
        assert_eq!(spare(4), Ok(()));
        let why = "too few of the nodes that are left (4) meet +region=a, where a table wants its replicas: add a node there first";
        assert_eq!(spare(2), Err(why.into()));
    }
}
