// Prints the public names of the JavaScript client, one on each line:
//
//   node internal/dev/scripts/released/javascript.mjs DIRECTORY
//
// The directory is a copy of clients/javascript in which `npm ci` has installed the peers. A line names an export,
// a base class, a member, a property of a type, or an option of a method. Adding any of these only adds lines, so a
// later version must print every line of a release. The lines of an entry point other than the main one start with
// its path, such as "./offline".

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";

/** @import { Signature, Symbol, Type } from "typescript/sync" */

// TypeScript is always that of the work tree, because an older commit may have a version with another API.
const require = createRequire(new URL("../../../../clients/javascript/", import.meta.url));
/** @type {typeof import("typescript/sync")} */
const ts = require("typescript/sync");
/** @type {typeof import("typescript/ast/utils")} */
const { getCombinedModifierFlags } = require("typescript/ast/utils");

const directory = resolve(process.argv[2]);
/** @type {Record<string, {default: string}>} */
const entryPoints = JSON.parse(readFileSync(`${directory}/package.json`, "utf8")).exports;
const files = Object.values(entryPoints).map((entryPoint) => resolve(directory, entryPoint.default));
using api = new ts.API();
const program = api.createProgram(files, {
  checkJs: true, strict: true, target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.NodeNext,
});
const { checker } = program.getProject();

/** @returns {Iterable<string>} */
function* packageNames() {
  for (const [i, path] of Object.keys(entryPoints).entries()) {
    for (const name of moduleNames(files[i])) yield path === "." ? name : `${path} ${name}`;
  }
}

/**
 * @param {string} file
 * @returns {Iterable<string>}
 */
function* moduleNames(file) {
  for (const exported of checker.getExportsOfModule(checker.getSymbolOfSourceFile(file))) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    yield exported.name;
    yield* memberNames(exported.name, type);
    for (const base of type.getBaseTypes() ?? []) yield* baseNames(exported.name, base);
    yield* optionNames(exported.name, checker.getTypeOfSymbol(symbol).getCallSignatures());
    // Only the package itself calls the constructors of other classes.
    if (/^Client$|Error$/.test(exported.name)) {
      yield* optionNames(`new ${exported.name}`, checker.getTypeOfSymbol(symbol).getConstructSignatures());
    }
  }
}

/**
 * Leaves out the classes that the package does not export.
 * @param {string} name
 * @param {Type} base
 * @returns {Iterable<string>}
 */
function* baseNames(name, base) {
  const symbol = base.getSymbol();
  const isExported = getCombinedModifierFlags(symbol.declarations[0].resolve()) & ts.ModifierFlags.Export;
  if (isExported || !isOwn(symbol)) yield `${name} extends ${symbol.name}`;
  for (const next of base.getBaseTypes() ?? []) yield* baseNames(name, next);
}

/**
 * @param {string} name
 * @param {Type} type
 * @returns {Iterable<string>}
 */
function* memberNames(name, type) {
  for (const member of publicProperties(type)) {
    const fullName = `${name}.${checker.symbolToString(member)}`;
    yield fullName;
    yield* optionNames(fullName, checker.getTypeOfSymbol(member).getCallSignatures());
  }
}

/**
 * Yields the properties of each parameter that is an object of options, with its position.
 * @param {string} name
 * @param {readonly Signature[]} signatures
 * @returns {Iterable<string>}
 */
function* optionNames(name, signatures) {
  for (const signature of signatures) {
    for (const [i, parameter] of signature.getParameters().entries()) {
      const type = checker.getTypeOfSymbol(parameter).getNonNullableType();
      if (isClass(type)) continue;
      const accepted = type.isUnionType() ? [type, ...type.getTypes().filter((member) => !isClass(member))] : [type];
      for (const option of accepted.flatMap(publicProperties)) yield `${name}(${i + 1}: {${option.name}})`;
    }
  }
}

/** @param {Type} type */
function isClass(type) {
  return type.isClassOrInterface() && (type.objectFlags & ts.ObjectFlags.Class) !== 0;
}

/**
 * @param {Type} type
 * @returns {Symbol[]}
 */
function publicProperties(type) {
  return type.getProperties().filter((property) => isOwn(property) && !property.name.startsWith("#"));
}

/**
 * Reports whether the package declares a symbol, rather than the standard library.
 * @param {Symbol} symbol
 * @returns {boolean}
 */
function isOwn(symbol) {
  return symbol.declarations.some(({ path }) => !program.getSourceFileMetadataByPath(path).isDefaultLibrary);
}

console.log([...new Set(packageNames())].sort().join("\n"));
