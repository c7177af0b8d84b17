//! Runs the stages of a plan in order, and returns the rows of the last one. The gateway runs what has no answer (E4).

use std::collections::VecDeque;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::controls::Control;
use meridian_txn::api::NodeId;

use super::FragmentEnvelope;
use super::compile::{Compiled, Owner, Stage};
use super::dispatch::{Run, task};
use super::exchange::hash_fingerprint;
use super::message::{Answer, Destination, Figures, Producer, Task};
use super::pipeline::Pipeline;
use super::placement::Fragment;
use crate::error::Result;
use crate::exec::batch::RowBatch;
use crate::exec::context::{ExecContext, kv_error, node_id};
use crate::exec::memory::Reservation;
use crate::exec::program::ScanProgram;
use crate::exec::{Operator, monitor};
use crate::plan::node::{Node, Plan, Scan};

/// The bytes of rows in one answer, and in all answers together.
const ANSWER_BYTES_MAX: usize = 16 << 20;
const ALL_ANSWERS_BYTES_MAX: usize = 64 << 20;

/// Runs the fragments of the input of `plan`, which are listed by stage. `None`: an exchange has failed, and the plan runs at the gateway.
pub(super) async fn run(
    plan: &Plan,
    compiled: &Compiled<'_>,
    fragments: Vec<Vec<Fragment>>,
    envelope: FragmentEnvelope,
    cx: &mut ExecContext<'_>,
) -> Result<Option<Gather>> {
    let (mut run, mut answers, has_exchanges) = (Run::begin(envelope, cx), Vec::new(), compiled.stages.len() > 1);
    let mut is_complete = true;
    while is_complete && answers.len() < compiled.stages.len() {
        let of_stage = run.execute(tasks(compiled, answers.len(), &fragments, cx), &mut |_| {}, cx).await?;
        is_complete = !has_exchanges || of_stage.iter().all(Option::is_some);
        answers.push(of_stage);
    }
    if has_exchanges {
        run.release().await;
    }
    if !is_complete {
        return Ok(None);
    }
    let mut gather = Gather { outputs: VecDeque::new(), statistics: Statistics::default(), memory: cx.memory.reservation() };
    for ((stage, fragments), answers) in compiled.stages.iter().zip(fragments).zip(answers) {
        gather.statistics = Statistics::begin(plan, stage, cx);
        for (fragment, answer) in fragments.into_iter().zip(answers) {
            gather.add(stage, fragment, answer, cx)?;
        }
    }
    Ok(Some(gather))
}

/// The tasks of the stage with this number.
fn tasks(compiled: &Compiled<'_>, number: usize, fragments: &[Vec<Fragment>], cx: &ExecContext<'_>) -> Vec<(NodeId, Option<Task>)> {
    let (stage, own) = (&compiled.stages[number], &fragments[number]);
    let output_of = |stage: usize, fragment: usize| fragments[..stage].iter().map(Vec::len).sum::<usize>() + fragment;
    let producers_of = |stage: usize| -> Vec<Producer> {
        fragments[stage].iter().enumerate().map(|(at, fragment)| Producer { node: fragment.node, output: output_of(stage, at) }).collect()
    };
    let producers: Vec<Vec<Producer>> = stage.inputs.iter().copied().map(producers_of).collect();
    // The last stage reads an exchange if any does, and all such stages have the same nodes.
    let partitions = fragments.last().map_or(1, Vec::len);
    let of_fragment = |(at, fragment): (usize, &Fragment)| {
        let destination = match stage.keys.clone() {
            Some(keys) => Destination::Exchange { output: output_of(number, at), keys, partitions, hash: hash_fingerprint() },
            None => Destination::Gateway { bytes_max: ANSWER_BYTES_MAX.min(ALL_ANSWERS_BYTES_MAX / own.len()) },
        };
        let task = task(&stage.steps, fragment, destination, compiled.needs_session, cx);
        (fragment.node, task.map(|task| Task { producers: producers.clone(), partition: at, ..task }))
    };
    own.iter().enumerate().map(of_fragment).collect()
}

enum Output {
    Received(Bytes),
    Local(Pipeline),
}

/// The rows of all fragments, one fragment after the other.
pub(super) struct Gather {
    outputs: VecDeque<Output>,
    /// Those of the last stage that was added.
    statistics: Statistics,
    memory: Reservation,
}

impl Gather {
    fn add(&mut self, stage: &Stage<'_>, fragment: Fragment, answer: Option<Answer>, cx: &mut ExecContext<'_>) -> Result<()> {
        match answer {
            Some(Answer { batches, reads, figures, .. }) => {
                cx.txn.routing().add_leaf_reads(&reads).map_err(kv_error)?;
                self.statistics.add(fragment.node, &figures, cx);
                self.memory.grow(batches.iter().map(Bytes::len).sum());
                self.outputs.extend(batches.into_iter().map(Output::Received));
            }
            None if fragment.leaf.is_some() && Control::FragmentRetry.is_off() => {}
            None => self.outputs.push_back(Output::Local(Pipeline::open(stage.steps.clone(), fragment.spans, Vec::new())?)),
        }
        Ok(())
    }
}

#[async_trait]
impl Operator for Gather {
    async fn next(&mut self, plan: &Plan, cx: &mut ExecContext<'_>) -> Result<Option<RowBatch>> {
        while let Some(output) = self.outputs.pop_front() {
            let mut pipeline = match output {
                Output::Local(pipeline) => pipeline,
                Output::Received(bytes) => {
                    let mut batch = RowBatch::new(plan.columns.len());
                    return ScanProgram::decode(&bytes, &mut batch).map(|()| Some(batch));
                }
            };
            if let Some(batch) = pipeline.next(cx).await? {
                self.outputs.push_front(Output::Local(pipeline));
                return Ok(Some(batch));
            }
            self.statistics.add(cx.kv.node(), &pipeline.figures(), cx);
        }
        self.memory.release();
        Ok(None)
    }
}

/// Adds the figures of one stage's fragments to `EXPLAIN ANALYZE` and to the statistics of tables.
#[derive(Default)]
struct Statistics {
    consumer: usize,
    /// One for each step.
    steps: Vec<Counted>,
}

/// What the rows of a step count as. Each has the id of a plan node.
enum Counted {
    Output(usize, Option<Box<Scan>>),
    Received(usize),
    Nothing,
}

impl Statistics {
    fn begin(consumer: &Plan, stage: &Stage<'_>, cx: &mut ExecContext<'_>) -> Self {
        let id = |plan: &Plan| cx.state.aliases.get(&node_id(plan)).copied().unwrap_or(node_id(plan));
        let counted = |owner: &Owner<'_>| match *owner {
            Owner::Node(plan) => Counted::Output(id(plan), if let Node::Scan(scan) = &plan.node { Some(scan.clone()) } else { None }),
            Owner::InputOf(plan) => Counted::Received(id(plan)),
            Owner::None => Counted::Nothing,
        };
        let statistics = Statistics { consumer: id(consumer), steps: stage.owners.iter().map(counted).collect() };
        for step in &statistics.steps {
            let Counted::Output(id, scan) = step else { continue };
            scan.iter().for_each(|scan| monitor::count_scan(scan, 1, 0, cx));
            cx.state.stats.iter_mut().for_each(|stats| stats.entry(*id).or_default().loops += 1);
        }
        statistics
    }

    fn add(&self, node: NodeId, figures: &[Figures], cx: &mut ExecContext<'_>) {
        for (step, figures) in self.steps.iter().zip(figures) {
            let shown_at = match step {
                Counted::Nothing => None,
                Counted::Received(id) => Some(*id),
                Counted::Output(id, scan) => {
                    scan.iter().for_each(|scan| monitor::count_scan(scan, 0, figures.rows as usize, cx));
                    if let Some(stats) = cx.state.stats.as_mut().map(|stats| stats.entry(*id).or_default()) {
                        stats.rows += figures.rows;
                        stats.micros = stats.micros.max(figures.micros);
                        stats.first_micros = stats.micros;
                    }
                    scan.is_some().then_some(self.consumer)
                }
            };
            if let (Some(id), Some(monitor), true) = (shown_at, cx.functions.monitor(), cx.state.stats.is_some()) {
                monitor.count_fragment(id, node, figures.rows);
            }
        }
    }
}
