// Draws the maps of a dashboard. Without the operator's tile server they show the outlines of
// countries, which come from this server. Names reach Leaflet as elements, never as markup.
/* global L, topojson */
import { fullTime } from "./board-period.js";

const maps = new Map(); // .map → its map
const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

const styleSheet = element("link", { rel: "stylesheet", href: "/assets/leaflet.css" });
const styled = new Promise((resolve) => styleSheet.addEventListener("load", resolve));
document.head.append(styleSheet);
await Promise.all([styled, import("./leaflet.js"), import("./topojson.js")]);

let countries;

// outlines returns the countries. A ring that crosses 180° continues beyond it, instead of across the map.
async function outlines() {
  const world = await (await fetch("/assets/countries.json")).json();
  const { features } = topojson.feature(world, world.objects.countries);
  for (const { geometry } of features) {
    for (const ring of geometry.type === "Polygon" ? geometry.coordinates : geometry.coordinates.flat()) {
      for (let i = 1; i < ring.length; i++) ring[i][0] -= 360 * Math.round((ring[i][0] - ring[i - 1][0]) / 360);
    }
  }
  // Russia's ring may start east of that line, and would then lie a whole turn to the west.
  for (const ring of features.flatMap(({ geometry }) => (geometry.type === "Polygon" ? geometry.coordinates : geometry.coordinates.flat()))) {
    if (ring.some(([longitude]) => longitude < -200)) ring.forEach((point) => (point[0] += 360));
  }
  return features.filter(({ properties }) => properties.name !== "Antarctica");
}

const landStyle = () => ({ fillColor: colour("--land"), fillOpacity: 1, color: colour("--border"), weight: 1 });

function addBackground(view, box, { tiles, attribution }) {
  box.append(element("small", { className: "map-credit", textContent: tiles ? attribution : "Natural Earth" }));
  if (tiles) {
    L.tileLayer(tiles, { referrerPolicy: "origin" }).addTo(view.map);
    return;
  }
  countries ??= outlines();
  countries.then((features) => {
    view.land = L.geoJSON(features, { pane: "tilePane", renderer: L.canvas({ pane: "tilePane" }), interactive: false, style: landStyle }).addTo(view.map);
  });
}

function create(area, board) {
  const box = element("div");
  area.append(box);
  const map = L.map(box, { zoomControl: false, attributionControl: false, scrollWheelZoom: false, zoomSnap: 0.25, minZoom: 1, maxZoom: 18, dragging: !L.Browser.mobile });
  map.setView([30, 10], 1);
  const view = { map, devices: [], tracks: L.featureGroup().addTo(map), markers: L.layerGroup().addTo(map) };
  map.on("zoomend", () => drawMarkers(view));
  const zoom = element("div", { className: "map-zoom" });
  zoom.append(
    element("button", { type: "button", textContent: "+", ariaLabel: "Zoom in", onclick: () => map.zoomIn() }),
    element("button", { type: "button", textContent: "−", ariaLabel: "Zoom out", onclick: () => map.zoomOut() }),
  );
  L.DomEvent.disableClickPropagation(zoom);
  box.append(zoom);
  // The map follows its devices until somebody moves it.
  for (const event of ["pointerdown", "keydown"]) box.addEventListener(event, () => (view.moved = true), true);
  new ResizeObserver(() => fit(view)).observe(area);
  addBackground(view, box, board.dataset);
  maps.set(area, view);
  return view;
}

function fit({ map, bounds, moved, closest }) {
  map.invalidateSize();
  if (bounds?.isValid() && !moved) map.fitBounds(bounds, { padding: [28, 28], maxZoom: closest, animate: false });
}

// A device has the more urgent of the levels of its state and its value.
const levels = ["off", "good", "warning", "critical"];
const levelOfState = { online: "good", offline: "warning", refused: "warning", "in alarm": "critical", disabled: "off" };
const urgency = (device) => Math.max(levels.indexOf(levelOfState[device.state]), levels.indexOf(device.level));

// nearby groups the devices whose markers would cover each other at the map's zoom. Each group ends with its most urgent device.
function nearby({ map, devices }) {
  const groups = [];
  for (const device of devices.toSorted((a, b) => urgency(b) - urgency(a))) {
    const at = map.project([device.latitude, device.longitude]);
    const group = groups.find((g) => g.at.distanceTo(at) < 14);
    if (group) group.devices.unshift(device);
    else groups.push({ at, devices: [device] });
  }
  return groups.map((group) => group.devices).reverse();
}

function drawMarkers(view) {
  view.markers.clearLayers();
  for (const devices of nearby(view)) addMarker(view, devices);
}

// addMarker draws a group of devices as one marker, in the state of the worst.
function addMarker(view, devices) {
  const worst = devices.at(-1);
  const label = element("div");
  for (const device of devices.toReversed().slice(0, 8)) {
    const text = devices.length > 1 ? ` ${device.text.replaceAll("\n", " · ")}\n` : `\n${device.text}`;
    label.append(element("strong", { textContent: device.name }), text);
  }
  if (devices.length > 8) label.append(`and ${devices.length - 8} more`);
  const size = devices.length > 1 ? 22 : 14;
  const icon = L.divIcon({ html: element("span", { textContent: devices.length > 1 ? devices.length : "" }), iconSize: [size, size], className: `marker marker-${levels[urgency(worst)] ?? "plain"}` });
  const marker = L.marker([worst.latitude, worst.longitude], { icon, keyboard: false, zIndexOffset: 100 * urgency(worst) });
  marker.bindTooltip(label).addTo(view.markers);
  if (worst.page && !L.Browser.mobile) marker.on("click", () => location.assign(worst.page));
}

// drawTracks draws the way of each device. It is dashed where the device reported no position.
function drawTracks(view, tracks) {
  view.tracks.clearLayers();
  tracks.forEach(({ name, parts }, i) => {
    const style = { color: colour(`--c${(i + 1) % 10}`), weight: 3 };
    const gaps = parts.slice(1).map((part, k) => [parts[k].at(-1), part[0]]);
    if (gaps.length > 0) L.polyline(gaps, { ...style, weight: 2, dashArray: "2 6", interactive: false }).addTo(view.tracks);
    L.circleMarker(parts[0][0], { ...style, radius: 3, interactive: false }).addTo(view.tracks);
    const label = element("div", { textContent: name });
    L.polyline(parts, { ...style, className: "way" }).on("mousemove click", ({ latlng }) => {
      const nearest = parts.flat().reduce((a, b) => (latlng.distanceTo(b) < latlng.distanceTo(a) ? b : a));
      label.textContent = `${name}\n${fullTime(nearest[2])}`;
    }).bindTooltip(label, { sticky: true }).addTo(view.tracks);
  });
}

export function drawMaps(board) {
  for (const [area, view] of maps) {
    if (area.isConnected) continue;
    view.map.remove();
    maps.delete(area);
  }
  for (const area of board.querySelectorAll(".map")) {
    const view = maps.get(area) ?? create(area, board);
    if (view.theme !== colour("--land")) view.land?.setStyle(landStyle());
    view.theme = colour("--land");
    const { tracks } = area.nextElementSibling.dataset;
    const unchanged = view.drawn === area.dataset.markers && view.drawnTracks === tracks;
    if (unchanged || area.querySelector(".marker:hover")) continue;
    if (view.drawnTracks !== tracks) drawTracks(view, JSON.parse(tracks));
    view.drawnTracks = tracks;
    view.drawn = area.dataset.markers;
    view.devices = JSON.parse(view.drawn);
    view.bounds = L.latLngBounds(view.devices.map((d) => [d.latitude, d.longitude])).extend(view.tracks.getBounds());
    view.closest = board.dataset.tiles || tracks !== "[]" ? 15 : 6;
    // The picture holds still while all devices stay in it.
    if (!view.fitted || !view.bounds.isValid() || !view.map.getBounds().contains(view.bounds)) fit(view);
    view.fitted = view.bounds.isValid();
    drawMarkers(view);
  }
}
