// Finds the npm packages that build plugins.
import { createRequire } from "node:module";
import { homedir } from "node:os";
import { dirname, join, resolve } from "node:path";

const toolchains = process.env.KVNODE_TOOLCHAINS ?? join(homedir(), ".cache/kvnode-toolchains");
const require = createRequire(import.meta.url);
const VERSIONS = { "core-js-pure": "3.52.0", esbuild: "0.28.2" };

/** The folder of those packages. */
export const packages = resolve(toolchains, "javascript/node_modules");

/** The modules that supply URL and URLSearchParams. */
export const URL_MODULES = {
  URL: "core-js-pure/stable/url/index.js", URLSearchParams: "core-js-pure/stable/url-search-params/index.js",
};

export class MissingToolError extends Error {
  /** @param {string} user what needs the package @param {string} name */
  constructor(user, name) {
    super(`${user} needs ${name}: npm install --prefix ${dirname(packages)} ${name}@${VERSIONS[name]}`);
  }
}

/**
 * Returns the file of a package's module, from the folder of the tools or else from the project.
 * @param {string} module @param {string} user what needs it @param {string} [project]
 */
export function findPackage(module, user, project = ".") {
  try {
    return require.resolve(module, { paths: [packages, resolve(project)] });
  } catch (e) {
    throw e.code === "MODULE_NOT_FOUND" ? new MissingToolError(user, module.split("/")[0]) : e;
  }
}
