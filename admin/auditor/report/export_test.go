package report

// DimensionNames has all dimensions that a report may have, in its order.
var DimensionNames = order
