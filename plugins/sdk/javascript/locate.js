// Maps an exception back to the author's source. build.mjs puts this file into the module.

/**
 * Returns "FILE:LINE" for the innermost frame of a stack trace that is in the author's own files, or "" if none is.
 *
 * The positions ascend, and each has four numbers: the line and column at which a piece of the bundle starts, the index
 * of its file or -1 for a library, and its line in that file.
 * @param {{files: string[], positions: ArrayLike<number>}} table
 * @param {string} stack
 */
export function locate({ files, positions }, stack) {
  for (const [, line, column] of stack.matchAll(/\bhandler:(\d+):(\d+)/g)) {
    const at = lastPositionUpTo(positions, Number(line), Number(column) - 1);
    const file = files[positions[at + 2]];
    if (file) return `${file}:${positions[at + 3]}`;
  }
  return "";
}

// lastPositionUpTo returns the index of that position's first number, which is negative if there is none.
function lastPositionUpTo(positions, line, column) {
  let low = 0, high = positions.length / 4;
  while (low < high) {
    const middle = (low + high) >> 1;
    const order = positions[4 * middle] - line || positions[4 * middle + 1] - column;
    if (order <= 0) low = middle + 1;
    else high = middle;
  }
  return 4 * (low - 1);
}
