package signer

type VerifiedCache = verifiedCache

const MaxGenerationBytes = maxGenerationBytes

func (c *verifiedCache) Get(compact string) (Token, bool) { return c.get(compact) }

func (c *verifiedCache) Put(token Token) { c.put(token) }
