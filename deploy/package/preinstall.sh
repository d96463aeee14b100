#!/bin/sh
set -e
# Packages before 0.4.0 shipped an example as a conffile, and dpkg does not remove obsolete conffiles:
# https://man7.org/linux/man-pages/man1/dpkg-maintscript-helper.1.html
dpkg-maintscript-helper rm_conffile /etc/signet/signet.yaml.example 0.4.0~ -- "$@"
