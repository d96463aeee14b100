package transit

var ParseHMAC = parseHMAC
