// JSON whose numbers stay as they are written.

/** WrittenNumber keeps a number as it is written, if JavaScript would round it. */
export class WrittenNumber {
  constructor(text) { this.text = text; }

  toJSON() { return JSON.rawJSON(this.text); } // a browser that makes a WrittenNumber has it
}

export const parseJSON = (text) => JSON.parse(text, (_, value, context) =>
  (typeof value === "number" && context?.source && String(value) !== context.source ? new WrittenNumber(context.source) : value));
