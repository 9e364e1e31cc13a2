package warnings

// NoFlowControl is the warning for the objects of flow control, which Holt stores without acting on them.
const NoFlowControl = "Holt stores this object but does not use it, because it shares API capacity equally among users"
