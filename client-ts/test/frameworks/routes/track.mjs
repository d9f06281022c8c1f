// The app's own tool.
export const TRACK = { name: "track", description: "Say where an order is." };
export const SCHEMA = { type: "object", properties: { order: { type: "integer" } }, required: ["order"] };

export const track = ({ order }) => `Order ${order} is in Porto.${" It has passed another depot.".repeat(20)}`;
