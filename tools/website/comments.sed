# Turns the comments of the SDK's headers into Doxygen's. A comment behind a member is moved before
# it, because Doxygen 1.9.4 loses such a member if the one before it has a long description.
s@^ */[*] end of .*@@
s@^( *)/[*] @\1/** @
s@^(.*[^ ]) +/[*] (.*[*]/)$@/** \2 \1@
s@([^ ]) +/[*] @\1 /**< @
s@^( *[^ /*].*[^ ]) +// (.*)@/** \2 */ \1@
# Doxygen would read a command in NAME@VERSION.
s/([A-Z])@([A-Z])/\1\\@\2/
