"use strict";
// The test kit runs a `flow.map` as a function, whose operations have the items' indexes as ids.

/** @typedef {import("./world.js").Body} Body */

/**
 * @param {Body} body
 * @returns {import("../registry.js").WorkflowFunction}
 */
function mapFunction({ step, workflow, map, args: { items } }) {
  return async (flow) => {
    /** @type {unknown[]} */
    const outputs = [];
    const indexes = items.keys();
    await Promise.all(Array.from({ length: map?.parallel ?? 1 }, async () => {
      for (const index of indexes) {
        outputs[index] = await flow.run(step ?? workflow, {}, { id: `${index}` });
      }
    }));
    return outputs;
  };
}

/** @type {(body: Body, index: number) => Body} */
function itemBody(body, index) {
  return { ...body, map: undefined, within: undefined, args: body.args.items[index] };
}

module.exports = { itemBody, mapFunction };
