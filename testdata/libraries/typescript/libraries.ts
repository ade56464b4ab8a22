// The key of a write names a library. The check accepts the write if that library makes "want" of "input".
import currency from "currency.js";
import { addBusinessDays, format, isPast, parseISO } from "date-fns";
import dayjs from "dayjs";
import Decimal from "decimal.js";
import { DateTime } from "luxon";
import moment from "moment";
import { nanoid } from "nanoid";
import * as uuid from "uuid";
import validator from "validator";
import * as yup from "yup";
import { z } from "zod";
import hasAge from "./has-age.js";
import { jsonMerge, type Write } from "./kvnode/javascript/rules.js";

const link = z.object({ links: z.array(z.object({ href: z.url() })) });
const person = yup.object({ mail: yup.string().email().required() });

const uses: Record<string, (input: string) => unknown> = {
  zod: (href) => link.safeParse({ links: [{ href }] }).success,
  ajv: (age) => hasAge({ age: Number(age) }),
  yup: (mail) => person.isValidSync({ mail }),
  validator: (text) => [validator.isEmail(text), validator.isURL(text), validator.isIBAN(text)],
  "date-fns": (day) => [format(addBusinessDays(parseISO(day), 3), "EEE d MMM"), isPast(parseISO(day))],
  dayjs: (day) => [dayjs(day).add(1, "month").format("YYYY-MM-DD"), dayjs(day).isBefore(dayjs())],
  luxon: (day) => [DateTime.fromISO(day).plus({ months: 1 }).toISO(), DateTime.fromISO(day) < DateTime.now()],
  moment: (day) => [moment(day).endOf("month").format("D MMMM"), moment(day).isBefore()],
  "decimal.js": (price) => new Decimal(price).times("1.19").toFixed(2),
  "currency.js": (price) => currency(price).distribute(3).map((part) => part.format()),
  uuid: (name) => [uuid.v5(name, uuid.v5.DNS), uuid.version(uuid.v4()), uuid.version(uuid.v7())],
  nanoid: (length) => [nanoid(Number(length)).length, nanoid() === nanoid()],
  Date: (closes) => Date.parse(closes) < Date.now(),
};

export default jsonMerge<{ tags: string[] }>({
  "/tags": ({ merged }) => structuredClone(merged).sort((a, b) => a.localeCompare(b)),
});

export function checkWrite({ key, after }: Write<{ input: string; want: string }>) {
  const got = String(uses[key](after!.input));
  if (got !== after!.want) return `got ${got}`;
}
