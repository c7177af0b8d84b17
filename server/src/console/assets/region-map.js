// The map of the cluster: a box for each region, a dot for each node, and the measured round trips between the boxes.

import { svg } from "./dom.js";
import { milliseconds, shorten } from "./format.js";

/** @typedef {import("./api.js").NodeView} NodeView */
/** @typedef {import("./api.js").RoundTrip} RoundTrip */
/** @typedef {{name: string | null, nodes: NodeView[], x: number, y: number}} Region */
/** @typedef {(node: NodeView) => {kind: string, label: string}} NodeState */

const BOX_WIDTH = 164;
const DOT_SPACING = 28;
const DOTS_PER_ROW = 5;
/** With more regions, each is linked to its two nearest ones only. */
const FULLY_LINKED_REGIONS_MAX = 6;

/**
 * @param {import("./api.js").Cluster} cluster
 * @param {NodeState} stateOf
 */
export function regionMap({ nodes, round_trips }, stateOf) {
  const { regions, width, height } = layOut(nodes);
  const links = linksToDraw(regions, round_trips);
  const within = (/** @type {Region} */ region) => round_trips.find((trip) => trip.regions.every((name) => name === region.name));
  return svg(
    "svg",
    { class: "map", viewBox: `${-width / 2} ${-height / 2} ${width} ${height}`, role: "img", "aria-label": "Regions and nodes" },
    links.map(({ from, to }) => svg("line", { x1: from.x, y1: from.y, x2: to.x, y2: to.y })),
    regions.map((region) => regionBox(region, within(region), stateOf)),
    links.map(({ from, to, ms }) => linkLabel(from, to, ms, regions)),
  );
}

/**
 * Places the regions on an ellipse around the origin.
 * @param {NodeView[]} nodes
 */
function layOut(nodes) {
  const names = [...new Set(nodes.map((node) => node.region))].sort();
  const groups = names.map((name) => ({ name, nodes: nodes.filter((node) => node.region === name) }));
  const tallest = Math.max(...groups.map((group) => boxHeight(group.nodes.length)));
  const scale = Math.max(1, groups.length / 4.5);
  const [radiusX, radiusY] = groups.length === 1 ? [0, 0] : [210 * scale, (tallest + 56) * scale];
  const start = groups.length === 2 ? Math.PI : -Math.PI / 2;
  const regions = groups.map((group, i) => {
    const angle = start + (2 * Math.PI * i) / groups.length;
    return { ...group, x: radiusX * Math.cos(angle), y: radiusY * Math.sin(angle) };
  });
  const [top, bottom] = [Math.min(...regions.map(({ y }) => y)), Math.max(...regions.map(({ y }) => y))];
  regions.forEach((region) => (region.y -= (top + bottom) / 2));
  return { regions, width: Math.max(600, 2 * radiusX + BOX_WIDTH + 16), height: Math.max(340, bottom - top + tallest + 16) };
}

/** @param {number} nodeCount */
function boxHeight(nodeCount) {
  return 42 + DOT_SPACING * Math.ceil(nodeCount / DOTS_PER_ROW);
}

/**
 * @param {Region[]} regions
 * @param {RoundTrip[]} roundTrips
 */
function linksToDraw(regions, roundTrips) {
  const links = roundTrips.flatMap(({ regions: names, ms }) => {
    const [from, to] = names.map((name) => regions.find((region) => region.name === name));
    return from && to && from !== to ? [{ from, to, ms }] : [];
  });
  if (regions.length <= FULLY_LINKED_REGIONS_MAX) return links;
  const byTime = links.toSorted((a, b) => a.ms - b.ms);
  const nearest = new Set(regions.flatMap((region) => byTime.filter(({ from, to }) => from === region || to === region).slice(0, 2)));
  return links.filter((link) => nearest.has(link));
}

/**
 * @param {Region} region
 * @param {RoundTrip | undefined} within
 * @param {NodeState} stateOf
 */
function regionBox({ name, nodes, x, y }, within, stateOf) {
  const height = boxHeight(nodes.length);
  const dots = nodes.map((node, i) => {
    const { kind, label } = stateOf(node);
    const transform = `translate(${26 + DOT_SPACING * (i % DOTS_PER_ROW)} ${47 + DOT_SPACING * Math.floor(i / DOTS_PER_ROW)})`;
    const tooltip = svg("title", {}, `Node ${node.id} at ${node.address}: ${label}`);
    return svg("g", { class: `node ${kind}`, transform }, tooltip, svg("circle", { r: 11.5 }), svg("text", {}, node.id));
  });
  const title = name ?? "no region";
  return svg(
    "g",
    { class: "region", transform: `translate(${x - BOX_WIDTH / 2} ${y - height / 2})` },
    svg("rect", { width: BOX_WIDTH, height, rx: 8 }),
    svg("text", { class: "name", x: 14, y: 23 }, svg("title", {}, title), shorten(title, within ? 13 : 19)),
    within && svg("text", { class: "within", x: BOX_WIDTH - 10, y: 23 }, roundTrip(within.ms)),
    dots,
  );
}

/**
 * @param {Region} from
 * @param {Region} to
 * @param {number} ms
 * @param {Region[]} regions
 */
function linkLabel(from, to, ms, regions) {
  // The links between opposite regions all cross in the center, so their labels move aside.
  const isOpposite = regions.length > 2 && Math.abs(regions.indexOf(from) - regions.indexOf(to)) * 2 === regions.length;
  const along = isOpposite ? 0.38 : 0.5;
  const transform = `translate(${from.x + (to.x - from.x) * along} ${from.y + (to.y - from.y) * along})`;
  return svg("g", { class: "trip", transform }, svg("rect", { x: -28, y: -10, width: 56, height: 20, rx: 10 }), svg("text", {}, roundTrip(ms)));
}

/** @param {number} ms */
function roundTrip(ms) {
  return milliseconds(ms < 10 ? Math.round(ms * 10) / 10 : Math.round(ms));
}
