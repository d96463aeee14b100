#!/bin/sh
set -e
# Packages before 0.4.0 install the example configuration as a conffile. Remove it explicitly,
# because dpkg does not remove obsolete conffiles. See
# https://man7.org/linux/man-pages/man1/dpkg-maintscript-helper.1.html
dpkg-maintscript-helper rm_conffile /etc/signet/signet.yaml.example 0.4.0~ -- "$@"
