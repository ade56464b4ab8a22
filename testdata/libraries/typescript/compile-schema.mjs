// Ajv's compiler nests its calls deeper than a module allows, so a schema is compiled before the build.
import { writeFileSync } from "node:fs";
import Ajv from "ajv";
import standaloneCode from "ajv/dist/standalone/index.js";

const ajv = new Ajv({ code: { source: true, esm: true } });
const validate = ajv.compile({ type: "object", properties: { age: { type: "integer", minimum: 0 } } });
writeFileSync("has-age.js", standaloneCode(ajv, validate));
