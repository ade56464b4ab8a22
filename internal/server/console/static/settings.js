/** `kvnode demo --console` serves its own version of this file. */
export const isDemo = false;
