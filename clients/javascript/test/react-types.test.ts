// Compiled against the installed package, and never run. Each expected error is a mistake that the types must catch.

import type { Store } from "kvnode/offline";
import { useEditor, useStatus, useView } from "kvnode/react";

declare const store: Store, opening: Store | undefined;
const orders = store.table<{ total: number }>("orders");

const { editor, value } = useEditor(orders, "17");
editor?.change((order) => order.total++);
// @ts-expect-error a misspelled member
void value?.totl;
// @ts-expect-error the editor may not be open yet
editor.change((order) => order.total++);

useView(orders, { prefix: "co/" })?.map(({ doc }) => doc?.total.toFixed());
// @ts-expect-error a misspelled member
useView(orders)?.map(({ doc }) => doc?.totl);

void useStatus(store).pending.length;
// @ts-expect-error there may be no store yet
void useStatus(opening).pending;
