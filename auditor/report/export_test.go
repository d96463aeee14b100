package report

// DimensionNames lists all dimensions in report order.
var DimensionNames = dimensionOrder
