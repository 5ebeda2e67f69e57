// Prints each way in which a Node package's declarations break users of a released one.
//
//     node tests/released/signatures/node_types.mjs RELEASED/sdk/node sdk/node
//
// NODE_PATH must lead to the package `typescript`. The compiler's own assignability is not enough:
// it lets a method narrow a parameter, and lets an optional parameter or field disappear.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";

const ts = createRequire(import.meta.url)("typescript");
const { SymbolFlags, TypeFlags } = ts;

function entriesOf(folder) {
  const { exports } = JSON.parse(readFileSync(resolve(folder, "package.json"), "utf8"));
  return new Map(Object.entries(exports).map(
    ([entry, { types }]) => [`stepd${entry.slice(1)}`, resolve(folder, types)]));
}

const [released, today] = process.argv.slice(2).map(entriesOf);
const program = ts.createProgram([...released.values(), ...today.values()], {
  strict: true, module: ts.ModuleKind.Node16, lib: ["lib.es2022.d.ts"], types: [],
});
const checker = program.getTypeChecker();
const compared = new Map();

const typeOf = (symbol) => checker.getTypeOfSymbol(symbol);
const nameOf = (type) => checker.typeToString(type);
const isRequired = (field) => field !== undefined && !(field.flags & SymbolFlags.Optional);
const isBuiltIn = (symbol) => symbol?.declarations?.some(
  (node) => program.isSourceFileDefaultLibrary(node.getSourceFile()));
const fieldsOf = (type) => new Map(type.getProperties().map((field) => [field.name, field]));
const below = (path, breaks) => breaks.map((text) => path + text);
const fewest = (lists) => lists.sort((one, other) => one.length - other.length)[0];

/** An input, which the program gives to the package, may widen. An output may narrow. */
function breaksOf(old, now, isInput) {
  const key = `${old.id} ${now.id} ${isInput}`;
  if (!compared.has(key)) {
    compared.set(key, []); // This ends the recursion for a type that contains itself.
    compared.set(key, old === now ? [] : [...new Set(compare(old, now, isInput))]);
  }
  return compared.get(key);
}

function compare(old, now, isInput) {
  const [given, taken] = isInput ? [old, now] : [now, old];
  const fit = (from, to) => isInput ? breaksOf(from, to, true) : breaksOf(to, from, false);
  const pairwise = (olds = [], nows = []) => olds.slice(0, nows.length).flatMap(
    (each, index) => breaksOf(each, nows[index], isInput));
  const both = (flags) => old.flags & flags && now.flags & flags;

  if (given.isUnion()) return given.types.flatMap((each) => fit(each, taken));
  if (taken.isUnion()) {
    const best = fewest(taken.types.map((each) => fit(given, each)));
    // The alternative of the same name, if there is one, explains a break best.
    const namesake = taken.types.find((each) => nameOf(each) === nameOf(given));
    return best.length > 0 && namesake ? fit(given, namesake) : best;
  }
  // Only the package makes instances of its classes, so they may gain members even as inputs.
  if (isInput && old.isClass() && now.isClass()) return breaksOf(old, now, false);
  if (both(TypeFlags.Instantiable)) return pairwise(old.aliasTypeArguments, now.aliasTypeArguments);
  if (now.isTypeParameter() && now.getDefault()) return breaksOf(old, now.getDefault(), isInput);
  if (both(TypeFlags.Object | TypeFlags.Intersection)) {
    const isContainer = (old.target === now.target && old.typeArguments && isBuiltIn(old.symbol))
      || (checker.isArrayLikeType(old) && checker.isArrayLikeType(now));
    return isContainer ? pairwise(checker.getTypeArguments(old), checker.getTypeArguments(now))
      : [...fieldBreaks(old, now, isInput), ...callBreaks(old, now, isInput)];
  }
  return checker.isTypeAssignableTo(given, taken) ? []
    : [` ${isInput ? "no longer takes" : "may now be"} ${nameOf(given)}`];
}

function* fieldBreaks(old, now, isInput) {
  const [olds, nows] = [old, now].map(fieldsOf);
  for (const [name, field] of olds) {
    if (!nows.has(name)) yield `.${name} is gone`;
    else if (name !== "prototype" && !isBuiltIn(field)) {
      yield* below(`.${name}`, breaksOf(typeOf(field), typeOf(nows.get(name)), isInput));
    }
  }
  for (const [name, field] of isInput ? nows : []) {
    if (isRequired(field) && !isRequired(olds.get(name))) yield `.${name} is now required`;
  }
  const values = [old, now].map((type) => type.getStringIndexType());
  if (values[0]) yield* below("[key]", values[1] ? breaksOf(...values, isInput) : [" is gone"]);
}

function* callBreaks(old, now, isInput) {
  for (const kind of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
    for (const signature of checker.getSignaturesOfType(old, kind)) {
      yield* fewest(checker.getSignaturesOfType(now, kind).map(
        (each) => [...signatureBreaks(signature, each, isInput)])) ?? [" cannot be called"];
    }
  }
}

function* signatureBreaks(old, now, isInput) {
  if (!isInput && now.minArgumentCount > old.minArgumentCount) yield " needs more arguments";
  for (const [index, parameter] of old.parameters.entries()) {
    const successor = now.parameters[index];
    yield* below(`(${parameter.name})`,
      successor ? breaksOf(typeOf(parameter), typeOf(successor), !isInput) : [" is gone"]);
  }
  if (old.getReturnType().flags & TypeFlags.Void) return;
  yield* below("()", breaksOf(old.getReturnType(), now.getReturnType(), isInput));
}

function exportsOf(file) {
  const symbols = checker.getExportsOfModule(
    checker.getSymbolAtLocation(program.getSourceFile(file)));
  return new Map(symbols.map((symbol) => [
    symbol.name, symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol]));
}

/** The fields of a type are compared where a value uses it, because that gives the direction. */
function* exportBreaks(olds, nows) {
  for (const [name, old] of olds) {
    if (!nows.has(name)) yield `.${name} is gone`;
    else if (old.flags & SymbolFlags.Value) {
      yield* below(`.${name}`, breaksOf(typeOf(old), typeOf(nows.get(name)), false));
    }
  }
}

for (const [entry, file] of released) {
  const breaks = today.has(entry) ? exportBreaks(exportsOf(file), exportsOf(today.get(entry)))
    : [" is gone"];
  for (const text of breaks) console.log(entry + text);
}
