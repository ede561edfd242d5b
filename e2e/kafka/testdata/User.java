package versus;

import java.nio.ByteBuffer;

/** What the three audiences need of a user. Times are in Unix milliseconds. */
final class User {
  /** The audiences, in the order of their bits. */
  static final String[] AUDIENCES = {"pricing-free", "cart-left", "looking"};
  static final long NEVER = Long.MAX_VALUE;

  private static final int PRICING_FREE = 1, CART_LEFT = 2, LOOKING = 4;
  private static final long PRICING_WINDOW = 10_000, CART_DELAY = 15_000, LOOKING_WINDOW = 20_000;

  private final long[] pricingViews = new long[3]; // the latest, oldest first
  private final long[] productViews = new long[5];
  private long cartFilled = NEVER;
  boolean free;
  int memberships;
  long timer = NEVER;

  void record(String type, String name, long now) {
    if (type.equals("page") && name.equals("Pricing")) {
      push(pricingViews, now);
    } else if (type.equals("track")) {
      switch (name) {
        case "Product Viewed" -> push(productViews, now);
        case "Product Added" -> cartFilled = Math.min(cartFilled, now);
        case "Order Completed" -> cartFilled = NEVER;
        default -> { }
      }
    }
  }

  private static void push(long[] times, long at) {
    System.arraycopy(times, 1, times, 0, times.length - 1);
    times[times.length - 1] = at;
  }

  /** Returns the memberships at a time. */
  int evaluate(long now) {
    int bits = 0;
    if (free && pricingViews[0] > now - PRICING_WINDOW) {
      bits |= PRICING_FREE;
    }
    if (cartFilled <= now - CART_DELAY) {
      bits |= CART_LEFT;
    }
    if (productViews[0] > now - LOOKING_WINDOW) {
      bits |= LOOKING;
    }
    return bits;
  }

  /** Returns when time alone changes a membership. */
  long nextDeadline() {
    long at = NEVER;
    if ((memberships & PRICING_FREE) != 0) {
      at = pricingViews[0] + PRICING_WINDOW;
    }
    if ((memberships & CART_LEFT) == 0 && cartFilled != NEVER) {
      at = Math.min(at, cartFilled + CART_DELAY);
    }
    if ((memberships & LOOKING) != 0) {
      at = Math.min(at, productViews[0] + LOOKING_WINDOW);
    }
    return at;
  }

  byte[] encode() {
    ByteBuffer out = ByteBuffer.allocate(Long.BYTES * (pricingViews.length + productViews.length + 2) + 2);
    for (long at : pricingViews) {
      out.putLong(at);
    }
    for (long at : productViews) {
      out.putLong(at);
    }
    return out.putLong(cartFilled).putLong(timer).put((byte) (free ? 1 : 0)).put((byte) memberships).array();
  }

  /** Returns a stored user, or a new one for null. */
  static User decode(byte[] data) {
    User user = new User();
    if (data == null) {
      return user;
    }
    ByteBuffer in = ByteBuffer.wrap(data);
    for (int i = 0; i < user.pricingViews.length; i++) {
      user.pricingViews[i] = in.getLong();
    }
    for (int i = 0; i < user.productViews.length; i++) {
      user.productViews[i] = in.getLong();
    }
    user.cartFilled = in.getLong();
    user.timer = in.getLong();
    user.free = in.get() == 1;
    user.memberships = in.get();
    return user;
  }
}
