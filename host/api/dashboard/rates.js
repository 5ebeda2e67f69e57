// What the calls of each step type do: the difference of two counts that the daemon gave.

const SAMPLES_MAX = 60;
const WINDOW = 60_000; // milliseconds
const HOUR = 3_600_000;

const samples = [];

/** Notes an answer of /v1/step-types:usage. Those of before a new start of the daemon go. */
export function note(usage) {
  if (samples.length > 0 && samples[0].since !== usage.since) samples.length = 0;
  const types = new Map(usage.step_types.map((type) => [type.type, type]));
  samples.push({ at: Date.parse(usage.at), since: usage.since, types });
  if (samples.length > SAMPLES_MAX) samples.shift();
}

/** The last hour by the minute, as /v1/step-types:recent has it; it is asked for now and then. */
let hour = { at: 0, minutes: [] };

export function isHourOld() {
  return Date.now() - hour.at > 10_000;
}

export function noteHour({ minutes }) {
  hour = { at: Date.now(), minutes };
}

function hourOf(type) {
  const counts = hour.minutes.map((minute) =>
    minute.step_types.find((each) => each.type === type) ?? { calls: 0, failed: 0 });
  const sum = (name) => counts.reduce((all, count) => all + count[name], 0);
  return { calls: sum("calls"), failed: sum("failed"), course: counts.map(({ calls }) => calls) };
}

function quantile(before, after, part) {
  const known = new Map((before ?? []).map((each) => [each.below_us, each.calls]));
  const classes = after.map(({ below_us: below, calls }) =>
    [below, calls - (known.get(below) ?? 0)]);
  const all = classes.reduce((sum, [, calls]) => sum + calls, 0);
  if (all <= 0) return null;
  let seen = 0;
  for (const [below, calls] of classes) {
    seen += calls;
    if (seen >= Math.ceil(all * part)) return below / 1000;
  }
  return null;
}

/**
 * The rates of the last minute, or of all the time since the daemon began while there is but one
 * answer: {window (ms), past (ms, an hour at most), types: [{type, rate, p50, hour, …}]}.
 */
export function rates() {
  const last = samples.at(-1);
  if (!last) return { window: 0, past: 0, types: [] };
  const first = samples.find((sample) => last.at - sample.at <= WINDOW);
  const from = first === last ? { at: Date.parse(last.since), types: new Map() } : first;
  const window = Math.max(last.at - from.at, 1);
  const types = [...last.types.values()].map((after) => {
    const before = from.types.get(after.type);
    const calls = after.calls - (before?.calls ?? 0);
    const since = calls > 0 ? before : undefined; // long ago tells more than nothing
    return {
      isOld: calls === 0,
      type: after.type,
      rate: calls / (window / 1000),
      callsEver: after.calls,
      failedEver: after.failed,
      running: after.running,
      waiting: after.waiting,
      p50: quantile(since?.ran, after.ran, 0.5),
      p99: quantile(since?.ran, after.ran, 0.99),
      waited: quantile(since?.waited, after.waited, 0.99),
      memory: after.memory_bytes,
      hour: hourOf(after.type),
    };
  });
  return { window, past: Math.min(last.at - Date.parse(last.since), HOUR), types };
}
